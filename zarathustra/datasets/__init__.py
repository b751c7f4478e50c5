"""Reads tables, images and texts, splits them, and prepares them as a project's training and test data."""
