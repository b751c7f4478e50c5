"""Measures the incentives of a project with a goal."""
