"""Competitions on a hidden test set: hosting one, and entering it."""
