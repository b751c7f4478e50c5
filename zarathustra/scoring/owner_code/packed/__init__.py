"""Runs an `evaluator/10` or `evaluator/12` with its packages, from memory. This changes its process for good."""
