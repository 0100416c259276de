"""Sybil detection, client sampling and learned topologies for training without a server."""
