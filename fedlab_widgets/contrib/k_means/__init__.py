"""Federated k-means."""
