"""Tells one text on one Apprise URL, in a process of its own.

    echo '{"url": "slack://…", "text": "…", "may_be_private": false}' | python -m services.notifier.announce

Apprise knows a hundred services, follows their redirects, and offers no way to say where it may connect to. Here Python
reports each connection before it is made, and the process can be ended when its time is over.
"""

import json
import sys
from collections.abc import Mapping
from typing import Any, Final

from zarathustra.core.ssrf import may_reach

REFUSED: Final = 1
BAD_URL: Final = 2
NO_APPRISE: Final = 3
_CONNECTING: Final = frozenset({"socket.connect", "socket.sendto", "socket.sendmsg"})


def announce(request: Mapping[str, Any]) -> int:
    """Tell the request's text; without one, only check the URL. Return 0 or one of the constants above."""
    if not request["may_be_private"]:
        sys.addaudithook(refuse_private_addresses)
    try:
        import apprise
    except ImportError:
        return NO_APPRISE
    channel = apprise.Apprise()
    if not channel.add(split_long_texts(request["url"])):
        return BAD_URL
    if request["text"] and not channel.notify(body=request["text"], body_format=apprise.NotifyFormat.TEXT):
        return REFUSED
    return 0


def split_long_texts(url: str) -> str:
    """Ask Apprise for several messages where a text is longer than the service takes: Discord has 2,000 characters.

    By default it sends the text whole, and the service refuses it. A URL that says otherwise keeps its way.
    """
    if "overflow=" in url:
        return url
    return f"{url}{'&' if '?' in url else '?'}overflow=split"


def refuse_private_addresses(event: str, arguments: tuple[Any, ...]) -> None:
    """Raise PermissionError before the process connects to an address that is not public."""
    if event not in _CONNECTING:
        return
    address = arguments[1]
    if not isinstance(address, tuple) or not may_reach(str(address[0]), may_be_local=False):
        raise PermissionError(f"{address} is not a public address")


if __name__ == "__main__":
    sys.exit(announce(json.load(sys.stdin)))
