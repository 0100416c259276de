"""Evaluation from the totals that sites report. Real sites and their simulated preview share it."""
