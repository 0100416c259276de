"""Demonstrations: for each recipe a claim, a setting, a metric and its rivals, and what was measured."""
