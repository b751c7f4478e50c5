"""The published rule of a class that its host grades."""

from typing import Final

HOST_GRADES_RULE: Final = (
    "After the deadline, the host can read each entry that counts, and grades it on the test set. The server keeps "
    "those entries for a year."
)
