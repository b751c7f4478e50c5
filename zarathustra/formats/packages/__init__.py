"""The Python packages that travel with an `evaluator/10`: a zip archive inside the evaluator's data file."""
