"""The features of a frozen backbone: its inputs, its forward pass and their cache."""

# The lab's defaults.
IMAGE_BACKBONE = "facebook/dinov2-small"
TEXT_BACKBONE = "sentence-transformers/all-MiniLM-L6-v2"
