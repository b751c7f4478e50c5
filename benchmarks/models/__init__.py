"""Benchmarks of model evaluation: its time and memory, its determinism, and its statistical error rates."""
