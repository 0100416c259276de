"""Private linear bandits: silos that choose for one user after another."""
