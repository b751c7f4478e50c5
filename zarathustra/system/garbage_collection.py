"""Settings of Python's garbage collector that make commands and services start faster."""

import atexit
import gc
import sys
from typing import Final

RARE_THRESHOLD: Final = 50_000  # new objects between collections; Python's default is 700 or 2,000
_USUAL_THRESHOLD: Final = gc.get_threshold()[0]


def collect_rarely() -> None:
    """Keep the collector from scanning the imported libraries again and again, and once more at exit."""
    gc.set_threshold(RARE_THRESHOLD)
    atexit.register(_skip_last_collection)


def _skip_last_collection() -> None:
    if "triton" not in sys.modules:  # it comes with torch, and would print its uncollected objects as leaks
        gc.freeze()


def collect_as_usual() -> None:
    """Restore the threshold. It counts objects and not bytes, so rare collections can keep large files in memory."""
    gc.set_threshold(_USUAL_THRESHOLD)
