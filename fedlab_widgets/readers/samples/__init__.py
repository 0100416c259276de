"""The table of samples that every reader fills, with its splits and its checks for leaks."""
