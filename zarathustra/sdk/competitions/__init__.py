"""Competitions on a hidden test set: creating one, hosting it, and entering it."""
