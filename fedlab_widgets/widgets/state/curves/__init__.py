"""A setting as the axis of the plots: its values, and the sweeps that train them."""
