"""Exception classes, distinguished by how the caller should react.

- `Retry`: a temporary failure, such as a node that is down or a block that has not arrived. The consumer loop requeues
  the record and dead-letters it after the last delivery attempt. The aggregator waits instead.
- `TooEarly`: a Retry that does not count as a failure.
- `Outage`: a Retry whose message is written for a network's users.
- `Invalid`: the input is wrong and will stay wrong. The record is dead-lettered at once.
- `Unknown`: an Invalid that a newer release may have sent. On topics that only our own services write, the record is
  skipped and counted.

Any other exception is a bug and stops the service.
"""

from typing import Self

from zarathustra.core.reasons import Reason


class ZarathustraError(Exception):
    """The base class of all errors that have a reason code.

    Attributes:
        reason: A stable `Reason`, for programs to test.
        message: What went wrong, for people to read.
        details: Small named values, such as a path. Services write them to the log and to dead-letter headers.
        has_own_remedy: Whether the message says what to do, so that the reason's general advice does not apply.
    """

    has_own_remedy = False

    def __init__(self, reason: Reason, message: str, **details: object) -> None:
        super().__init__(message)
        self.reason = reason
        self.message = message
        self.details = details

    def __str__(self) -> str:
        details = " ".join(f"{name}={value}" for name, value in self.details.items())
        return escape(f"{self.reason.code}: {self.message}" + (f" ({details})" if details else ""))

    def explain(self) -> str:
        """Return the message without its reason code and details, for use inside a warning's sentence."""
        return escape(self.message.rstrip(".") or self.reason.short)

    def with_own_remedy(self) -> Self:
        """Declare that the message says what to do, and return this error. Commands then omit `reason.long`."""
        self.has_own_remedy = True
        return self


def escape(text: str) -> str:
    """Escape non-printable characters, so that untrusted text cannot send control codes to a terminal."""
    return "".join(one if one.isprintable() else ascii(one)[1:-1] for one in text)


class Retry(ZarathustraError):  # noqa: N818  (named for what the reader should do)
    """A temporary failure, such as an RPC node that does not respond. The same call may succeed later."""


class TooEarly(Retry):
    """The input arrived too early and should be retried, without counting as a failure.

    The code that raises this limits the retries, by raising Invalid once its deadline has passed.
    """


class Outage(Retry):
    """A server cannot work for now. The message names the cause and has no secret, so services pass it on to users."""


class Invalid(ZarathustraError):  # noqa: N818
    """The input is wrong, so repeating the same call will fail again."""


class Unknown(Invalid):
    """The input is well-formed, but its type is unknown here. A newer software version may have sent it."""


class Missing(Invalid):
    """A contract does not know a number. Programs test for the reason REVERTED, but it would only confuse a person."""

    def __str__(self) -> str:
        return escape(self.message)
