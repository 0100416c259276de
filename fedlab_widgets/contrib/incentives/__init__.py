"""Paying clients for costly effort."""
