"""Reads tables, images and texts in many file formats, and prepares them as a project's training and test data."""
