"""Learning from private aggregates of labels."""
