"""An encoded data set, ready to be stored."""

from dataclasses import dataclass, field


@dataclass(frozen=True)
class DataFile:
    """A training file or a test set, and its number of rows."""

    content: bytes = field(repr=False)
    rows: int
