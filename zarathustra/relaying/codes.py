"""The codes in a relayer's errors and entries. Programs decide by these, and never by the sentence beside them.

Codes travel as plain strings, so a client ignores those that a later release adds.
"""

from enum import StrEnum
from typing import Final

from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.reasons import Reason


class Refusal(StrEnum):
    """The `code` of an error response, for the errors that a client may handle. Their reason is BAD_ARGUMENT."""

    LATER_CHOICE = "later_choice"  # wait until the chain has the relayer's choice, and then choose again
    LATER_MESSAGE = "later_message"  # sign the message again with a later time
    REVOKED = "revoked"
    PRIVATE_ENTRY = "private_entry"

    @property
    def text(self) -> str:
        return _TEXTS[self]

    def build_error(self, explanation: str = "") -> Invalid:
        message = f"{self.text}: {explanation}" if explanation else self.text
        return Invalid(Reason.BAD_ARGUMENT, message, code=self.value)

    def matches(self, error: ZarathustraError) -> bool:
        return error.details.get("code") == self


_TEXTS: Final = {
    Refusal.LATER_CHOICE: "the account has signed a later choice",
    Refusal.LATER_MESSAGE: "the account has signed a later message",
    Refusal.REVOKED: "the host has replaced this join link: ask for your new one",
    Refusal.PRIVATE_ENTRY: (
        "this class has no private entries, because its host grades them: submit without `private=True` (--hide-scores)"
    ),
}


class Problem(StrEnum):
    """Why a relayer will never claim or rank an uploaded file. Its database stores these values."""

    NONE = ""
    REPLACED = "replaced"
    NOT_CHOSEN = "not_chosen"
    NOT_REGISTERED = "not_registered"
    WRONG_KEY = "wrong_key"
    UNREADABLE = "unreadable"
    INVALID = "invalid"
    TAKEN_DOWN = "taken_down"
