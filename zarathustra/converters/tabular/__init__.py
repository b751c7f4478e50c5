"""Connects the features that a tabular model was fitted on to the columns of a project."""
