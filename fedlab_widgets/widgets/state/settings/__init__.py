"""The user's choices, and the experiment that is derived from them."""
