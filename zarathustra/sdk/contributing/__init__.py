"""Actions of contributors: convert, commit, upload and reveal a model. Every step is idempotent."""
