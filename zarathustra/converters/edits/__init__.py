"""Finds the columns that were edited before `fit`, by comparing the table of `fit` with the project's."""
