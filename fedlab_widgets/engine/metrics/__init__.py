"""Evaluation of the model between rounds: when it is due, the scores, and early stopping."""
