"""The picture of a federation, as script-free SVG."""
