"""Locates the user's cache, whose files can be deleted at any time."""

import os
from contextlib import suppress
from pathlib import Path


def find_cache_folder(name: str) -> Path | None:
    """Return the path of a folder in the user's cache, or None if the user has no home."""
    with suppress(RuntimeError):
        return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "zarathustra" / name
    return None
