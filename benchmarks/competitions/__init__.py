"""Benchmarks of competitions on a hidden test set."""
