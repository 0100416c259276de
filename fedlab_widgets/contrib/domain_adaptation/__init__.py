"""Adaptation to a target domain that has no labels."""
