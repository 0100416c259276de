"""The features of a frozen backbone: its inputs, its forward pass and their cache."""
