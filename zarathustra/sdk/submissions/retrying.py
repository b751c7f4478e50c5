"""Retry loop for the period in which a bond is at risk, and the progress notices shown to the contributor."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from math import inf
from typing import Final

from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.sdk.network.polling import POLL_SECONDS
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.status_line import clear_status_line

PERMANENT_REVERTS: Final = frozenset(
    {"RevealTooLate", "WrongCommitment", "NotContributor", "BadSignature", "OfferOutdated"}
)


@dataclass(frozen=True)
class Notice:
    """A progress message for the contributor. `facts` are its `--json` fields; warnings go to standard error."""

    label: str
    text: str
    facts: Mapping[str, object] = field(default_factory=dict)
    is_warning: bool = False


Notify = Callable[[Notice], None]


def log_notice(notice: Notice) -> None:
    """Log a notice as a warning, so that scripts and notebooks show it by default."""
    clear_status_line()
    get_logger().warning(f"{notice.label.capitalize()}: {notice.text}")


def skip_repeats(notify: Notify) -> Notify:
    """Return a callback that passes on each distinct notice only once, for loops that would repeat it."""
    seen: set[str] = set()

    def notify_once(notice: Notice) -> None:
        if notice.text not in seen:
            seen.add(notice.text)
            notify(notice)

    return notify_once


def build_warning(text: str) -> Notice:
    return Notice("warning", text, is_warning=True)


def is_invalid(error: ZarathustraError) -> bool:
    return isinstance(error, Invalid)


def can_never_reveal(error: ZarathustraError) -> bool:
    """Return whether an error makes the reveal permanently impossible.

    Other errors can be temporary even if they are `Invalid`: a pause ends, an account is funded, an owner fixes its
    metadata.
    """
    return error.details.get("error") in PERMANENT_REVERTS


async def retry[T](
    attempt: Callable[[], Awaitable[T]],
    notify: Notify = log_notice,
    *,
    is_fatal: Callable[[ZarathustraError], bool] = is_invalid,
    seconds: float = inf,
) -> T:
    """Repeat an idempotent `attempt` until it succeeds, fails fatally, or `seconds` have passed.

    There is no backoff, which could miss the last blocks before a deadline. Each new reason is reported once.
    """
    clock = asyncio.get_running_loop().time
    end, reported = clock() + seconds, None
    while True:
        try:
            return await attempt()
        except ZarathustraError as error:
            if is_fatal(error) or clock() >= end:
                raise
            if error.reason is not reported:
                notify(Notice("retrying", str(error), is_warning=True))
            reported = error.reason
        await asyncio.sleep(POLL_SECONDS)
