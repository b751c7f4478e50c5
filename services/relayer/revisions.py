"""Replay protection for texts that an account can replace, such as its name, a note or a subscription.

Their messages carry a time in seconds. Within one second, the order of arrival counts.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple

from services.relayer.context import Context
from zarathustra.core.errors import Invalid
from zarathustra.core.keccak import keccak
from zarathustra.core.reasons import Reason
from zarathustra.relaying.codes import Refusal

MAX_CLOCK_SKEW: Final = 86_400


class Revision(NamedTuple):
    """A text, and the time at which its author signed it."""

    text: str
    time: int


@contextmanager
def replacing(context: Context, subject: str, known: Revision | None, new: Revision) -> Iterator[None]:
    """Open the transaction that stores a revision. Raises Invalid(BAD_ARGUMENT) if that has been replaced already.

    The block must charge a quota for a changed text, which bounds the table `superseded`.
    """
    replays = context.tables.replays
    validate_time(new.time, known.time if known else None, context.now)
    if replays.is_superseded(*_identify(subject, new)):
        raise Refusal.LATER_MESSAGE.build_error()
    with context.database.transaction():
        yield
        if known and known.time == new.time and known.text != new.text:
            replays.forget_superseded(before=context.now - MAX_CLOCK_SKEW)
            replays.mark_superseded(*_identify(subject, known))


def validate_time(time: int, latest: int | None, now: int) -> None:
    """Raise Invalid(BAD_ARGUMENT) for a replay of an older message, or a time that would block the next ones."""
    if abs(time - now) > MAX_CLOCK_SKEW:
        raise Invalid(Reason.BAD_ARGUMENT, "the message's time is more than a day off: check your clock")
    if latest is not None and time < latest:
        raise Refusal.LATER_MESSAGE.build_error()


def _identify(subject: str, revision: Revision) -> tuple[int, bytes]:
    return revision.time, keccak(f"{subject}\n{revision.text}".encode())
