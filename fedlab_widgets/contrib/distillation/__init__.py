"""Clients that exchange answers instead of weights, and so may have different nets."""
