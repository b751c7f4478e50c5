"""Backward compatibility with the Python modules and names of earlier releases. No other code depends on it.

Releases up to 0.3.0 marked nothing as internal, so all of their names keep working, with a `DeprecationWarning`.
Later releases promise only the public API. Their modules keep their paths, but internal names may change.
"""
