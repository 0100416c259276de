"""The state of a lab, without any user interface: its settings, its runs and curves, and the selection."""
