"""Runs a project owner's Python evaluator in a sandboxed process that can only call the model."""
