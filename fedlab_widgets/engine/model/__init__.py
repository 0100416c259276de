"""What the engine finds out about a model: its outputs, its buffers, and the fast paths that are valid for it."""
