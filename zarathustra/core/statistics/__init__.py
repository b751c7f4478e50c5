"""The statistical tests used by `core.promotion`."""
