"""Backward compatibility with the Python modules and names of releases 0.1.0 to 0.3.0. No other code depends on it.

Those releases did not mark anything as internal, so all of their modules keep working, with a `DeprecationWarning`.
Later releases promise only the public API, and their internals get no aliases.
"""
