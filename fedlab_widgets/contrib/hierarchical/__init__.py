"""Hierarchical aggregation in a data centre."""
