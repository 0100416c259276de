"""Updates that are sent as random seeds and coefficients."""
