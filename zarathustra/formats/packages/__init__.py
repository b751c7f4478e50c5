"""The Python packages that travel with an evaluator: a zip archive inside its data file."""
