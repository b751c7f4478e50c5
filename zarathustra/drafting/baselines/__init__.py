"""Trains the baseline model of a new project, and validates it against reference models."""
