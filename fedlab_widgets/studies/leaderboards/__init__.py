"""Tuned baselines on the standard settings, and a user's method ranked among them."""
