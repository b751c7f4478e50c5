"""E-mail and chat notification channels, implemented with Apprise."""

from collections.abc import Sequence
from typing import Final

from services.notifier.outbox import Message
from services.notifier.rules import Channel
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.notifications.announce import BAD_URL, NO_APPRISE
from zarathustra.runtime.notifications.apprise_process import TIMEOUT_SECONDS, run_apprise
from zarathustra.starter_kit.install_source import build_install_hint

MAX_TEXT: Final = 3_000  # characters; chat services truncate or reject longer messages


class AppriseChannel:
    """An e-mail or chat channel at one Apprise URL. Each message starts a subprocess, which takes about a second."""

    def __init__(self, channel: Channel, *, may_be_private: bool, timeout_seconds: float = TIMEOUT_SECONDS) -> None:
        self._channel = channel
        self._may_be_private = may_be_private
        self._timeout_seconds = timeout_seconds

    async def check(self) -> None:
        """Validate the URL without sending. Raises Invalid(BAD_SETTING) if it is unsupported or Apprise is missing."""
        await self._run_apprise("")

    async def send(self, messages: Sequence[Message]) -> None:
        """Send the messages combined into one. Raises Retry(WEBHOOK_FAILED) if delivery fails."""
        is_too_long = sum(len(one.text) + 2 for one in messages) > MAX_TEXT
        shown = interleave_by_type(messages) if is_too_long else messages
        await self._run_apprise(join_texts([one.text for one in shown]))

    async def _run_apprise(self, text: str) -> None:
        url, seconds = self._channel.url.reveal(), self._timeout_seconds
        try:
            status = await run_apprise(url, text, may_be_private=self._may_be_private, timeout_seconds=seconds)
        except TimeoutError as error:
            raise Retry(Reason.WEBHOOK_FAILED, "service did not answer", channel=self._channel.name) from error
        self._check_exit_status(status)

    def _check_exit_status(self, status: int | None) -> None:
        place = f"channels.{self._channel.name}.url"
        if status == NO_APPRISE:
            raise Invalid(Reason.BAD_SETTING, f"{place} needs Apprise: {build_install_hint('notifier')}")
        if status == BAD_URL:
            raise Invalid(Reason.BAD_SETTING, f"{place} is not an Apprise URL")  # not shown: it holds a token
        if status:
            raise Retry(Reason.WEBHOOK_FAILED, "service refused", channel=self._channel.name)


def interleave_by_type(messages: Sequence[Message]) -> list[Message]:
    """Order messages round-robin by type, so that many of one type cannot crowd out the others."""
    kinds = [one.notification.type for one in messages]
    places = sorted(range(len(kinds)), key=lambda place: kinds[:place].count(kinds[place]))
    return [messages[place] for place in places]


def join_texts(texts: Sequence[str]) -> str:
    """Join texts as paragraphs, replacing those that exceed the length limit with "… and N more"."""
    text = "\n\n".join(texts)
    shown = len(texts)
    while len(text) > MAX_TEXT and shown > 1:
        shown -= 1
        text = "\n\n".join([*texts[:shown], f"… and {len(texts) - shown} more"])
    return text
