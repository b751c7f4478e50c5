"""Creates a continuous project from an owner's own torch module and evaluation code. Start at `creation.py`."""
