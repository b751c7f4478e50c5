"""Exports a champion as a folder for the Hugging Face Hub: its weights, and a model card with its credits."""
