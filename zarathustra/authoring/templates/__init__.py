"""Writes the files of a new project from a table, images, a text or the built-in example. Needs no network."""
