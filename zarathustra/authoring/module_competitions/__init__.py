"""Builds a competition for better weights of the owner's torch module. Only `options` works without torch."""
