"""Client selection by multiwinner voting, or by the learning curves of groups."""
