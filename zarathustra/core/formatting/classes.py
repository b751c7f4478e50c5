"""The published rule of a class that its host grades, the names of students, and the ways in which a class ends."""

from typing import Final

from zarathustra.core.competition import Competition, Ending
from zarathustra.core.types import Address

HOST_GRADES_RULE: Final = (
    "After the deadline, the host can read each entry that counts, and grades it on the test set. The server keeps "
    "those entries for a year."
)

_UNRELEASED_ENDINGS: Final = {
    Ending.NONE: "the project was closed before its test set was released",
    Ending.WITHHELD: "the time for releasing the test set has run out",
    Ending.UNUSABLE: "operators found the test set unusable",
    Ending.UNCHECKED: "operators gave no verdict on the test set in time",
    Ending.ABANDONED: "the network could not run the competition",
}


def name_student(account: Address) -> str:
    """Return a student's pseudonym. A class shows no chosen names, because a student could take a classmate's."""
    return f"Student {account[:3].hex().upper()}"


def describe_unreleased_ending(competition: Competition) -> str:
    """Return why a competition with entries has ended before anybody could rank them."""
    return _UNRELEASED_ENDINGS[competition.details.ending]
