"""Errors, by the reaction that they need.

`Retry`: the cause can pass (a node is down, a block is not there yet). The map loop puts the record back, and
dead-letters it after the last delivery attempt; the aggregator's fold waits. `TooEarly` is a Retry that is no failure.
`Invalid`: the input is wrong and stays wrong; the record is dead-lettered at once. `Unknown` is an Invalid that a later
release may have sent: where only our own services write, it is left out and counted.
Any other exception is a bug: the service stops and a person must look.
"""

from zarathustra.core.reasons import Reason


class ZarathustraError(Exception):
    """The base class of all errors that have a reason code.

    Attributes:
        reason: A stable `Reason`, for programs to test.
        message: What went wrong, for people to read.
        details: Small named values, such as a path. Services write them to the log and to dead-letter headers.
    """

    def __init__(self, reason: Reason, message: str, **details: object) -> None:
        super().__init__(message)
        self.reason = reason
        self.message = message
        self.details = details

    def __str__(self) -> str:
        details = " ".join(f"{name}={value}" for name, value in self.details.items())
        return escape(f"{self.reason.code}: {self.message}" + (f" ({details})" if details else ""))


def escape(text: str) -> str:
    """Return a text with codes for what a terminal would obey and not show: strangers' words may be in it."""
    return "".join(one if one.isprintable() else ascii(one)[1:-1] for one in text)


class Retry(ZarathustraError):  # noqa: N818  (named for what the reader should do)
    """A temporary failure, such as an RPC node that does not respond. The same call may succeed later."""


class TooEarly(Retry):
    """Nothing failed: the input came before its time. It is handled again, and that counts as no failure.

    The raiser bounds how often: it raises Invalid once the time is over.
    """


class Invalid(ZarathustraError):  # noqa: N818
    """The input is wrong, so repeating the same call will fail again."""


class Unknown(Invalid):
    """A well-formed input of a kind that this release does not know: a later one may have brought it."""
