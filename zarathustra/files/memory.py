"""The one cap on the memory into which a user's file may expand, so that a small file cannot take gigabytes.

A reader works out what it would allocate from the file's own headers, and asks before it allocates. Unlike a limit on
the process, that works on every operating system, and refuses the file at once.
"""

from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

BASE_BYTES: Final = 256 << 20  # more than a table that was sampled to MAX_CELLS needs
MAX_EXPANSION: Final = 100  # real tables compress by a factor of 3 to 30
CELL_BYTES: Final = 8
ROW_BYTES: Final = 32  # a table's line numbers and masks
COLUMN_BYTES: Final = 4_096  # Arrow's and Python's objects for one column of a table
UNPACK: Final = "If that is right, save it without compression"


def compute_allowance(file_bytes: int) -> int:
    """Return the bytes into which a file of this size may expand."""
    return BASE_BYTES + MAX_EXPANSION * file_bytes


def require_allowance(needed_bytes: int, file_bytes: int, advice: str = UNPACK) -> None:
    """Raise Invalid(OVERSIZE) if a file needs more memory than its size allows."""
    if needed_bytes > (allowance := compute_allowance(file_bytes)):
        raise build_expansion_error(allowance, advice)


def build_expansion_error(allowance: int, advice: str) -> Invalid:
    why = f"the file expands too far: reading it would take more than {allowance >> 20:,} MiB of memory"
    return Invalid(Reason.OVERSIZE, f"{why}. {advice}").with_own_remedy()
