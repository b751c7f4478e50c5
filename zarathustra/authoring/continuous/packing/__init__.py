"""Packs the libraries and the owner's own modules that an evaluator imports, for the format `evaluator/12`."""
