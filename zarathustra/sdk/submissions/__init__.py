"""Submits a model, and follows it to its verdict: convert, commit, upload and reveal. Every step is idempotent."""
