"""Streaming DiLoCo, which synchronises one fragment of the model at a time."""
