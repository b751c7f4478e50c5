"""Completes Python's lazy imports, for a process that is about to lose access to its files."""

import sys
from contextlib import suppress
from importlib import import_module


def complete_lazy_imports() -> None:
    """Import the modules that others have deferred to their first use, as the standard library does from 3.15 on."""
    tried = set[str]()
    while deferred := set(getattr(sys, "lazy_modules", ())) - tried:  # a deferred module can defer further ones
        tried |= deferred
        for name in sorted(deferred):
            with suppress(ImportError):  # the set also has the names of functions, such as `heapq.nlargest`
                import_module(name)
