"""Tests that every reason code is unique and has human-readable texts."""

from enum import Enum

import pytest

from zarathustra.core.reasons import Reason, ReasonText, index_by_code

REQUIRED = ReasonText("required", "is required", "Give it.", group="tests")


class Ambiguous(Enum):
    """Two reasons that share a code, with different texts."""

    ONE = REQUIRED
    OTHER = ReasonText("required", "is wanted", "Give it all the same.", group="tests")

    @property
    def code(self) -> str:
        return self.value.code


class Repeated(Enum):
    """An enum with two names for one value, which Python treats as an alias."""

    ONE = REQUIRED
    AGAIN = REQUIRED  # noqa: PIE796  (what this test is about)

    @property
    def code(self) -> str:
        return self.value.code


@pytest.mark.parametrize(("table", "names"), [(Ambiguous, "ONE and OTHER"), (Repeated, "ONE and AGAIN")])
def test_duplicate_reason_codes_are_rejected(table: type[Enum], names: str) -> None:
    with pytest.raises(ValueError, match=f"{names} share the reason code required"):
        index_by_code(table.__members__)  # type: ignore[arg-type]  # the function needs only names and codes


def test_every_reason_is_found_by_its_code() -> None:
    assert all(Reason.from_code(reason.code) is reason for reason in Reason)


def test_reason_texts_fit_a_table_and_end_as_sentences() -> None:
    for reason in Reason:
        assert reason.code == reason.name.lower()
        assert len(reason.short) <= 32
        assert reason.long.endswith(".")
