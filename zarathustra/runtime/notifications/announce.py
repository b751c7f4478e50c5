"""Subprocess that sends one message to one Apprise URL.

It reads `{"url": "slack://…", "title": "…", "text": "…", "may_be_private": false}` from its standard input.

Apprise follows redirects and has no way to restrict where it connects. In a separate process, an audit hook can check
every connection (an SSRF guard), and the parent can kill it on a timeout.
"""

import json
import sys
from collections.abc import Mapping
from typing import Any, Final

from zarathustra.core.ssrf import is_allowed_host

REFUSED: Final = 1
BAD_URL: Final = 2
NO_APPRISE: Final = 3
_CONNECTING: Final = frozenset({"socket.connect", "socket.sendto", "socket.sendmsg"})


def announce(request: Mapping[str, Any]) -> int:
    """Send the request's text with Apprise, or only validate the URL if it is empty. Returns the exit status."""
    if not request["may_be_private"]:
        sys.addaudithook(refuse_private_addresses)
    try:
        import apprise
    except ImportError:
        return NO_APPRISE
    channel = apprise.Apprise()
    if not channel.add(split_long_texts(request["url"])):
        return BAD_URL
    text, title = request["text"], request.get("title", "")
    if text and not channel.notify(body=text, title=title, body_format=apprise.NotifyFormat.TEXT):
        return REFUSED
    return 0


def split_long_texts(url: str) -> str:
    """Add `overflow=split` to an Apprise URL, unless it already sets `overflow`.

    By default Apprise sends a long text in one piece, which services such as Discord (2,000 characters) reject.
    """
    if "overflow=" in url:
        return url
    return f"{url}{'&' if '?' in url else '?'}overflow=split"


def refuse_private_addresses(event: str, arguments: tuple[Any, ...]) -> None:
    """Audit hook that raises PermissionError before the process connects to a non-public address."""
    if event not in _CONNECTING:
        return
    address = arguments[1]
    if not isinstance(address, tuple) or not is_allowed_host(str(address[0]), may_be_local=False):
        raise PermissionError(f"{address} is not a public address")


if __name__ == "__main__":
    sys.exit(announce(json.load(sys.stdin)))
