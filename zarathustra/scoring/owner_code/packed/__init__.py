"""Runs an `evaluator/10` with its packages, from memory. All of this changes its process for good."""
