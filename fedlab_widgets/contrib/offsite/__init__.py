"""Offsite tuning: clients adapt a model that its owner does not release."""
