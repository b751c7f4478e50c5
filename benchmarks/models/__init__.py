"""Benchmarks of model evaluation: its time and memory, and its statistical error rates."""
