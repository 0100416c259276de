"""Makes a control of the lab the horizontal axis of its plots."""
