"""Small helpers for the operating system and the Python interpreter."""
