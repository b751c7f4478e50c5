"""Reads the installer's record of where this package came from (PEP 610)."""

import json
import re
from functools import cache
from typing import Final

DISTRIBUTION: Final = "zarathustra-avs"
CLIENT_WHEEL_PATH: Final = "/client/zarathustra_avs-{version}-py3-none-any.whl"  # on a portal
CLIENT_WHEEL_URL: Final = re.compile(r"(?P<website>https?://[\w.:/-]+)" + CLIENT_WHEEL_PATH.format(version=r"[\w.]+"))


@cache
def read_direct_url() -> str:
    """Return the content of the package's `direct_url.json`, or an empty JSON object."""
    from importlib.metadata import PackageNotFoundError, distribution  # slow to import, and --help rarely needs it

    try:
        return distribution(DISTRIBUTION).read_text("direct_url.json") or "{}"
    except PackageNotFoundError:
        return "{}"


def find_wheel_website() -> str | None:
    """Return the website from which the client was installed, or None if it came from elsewhere."""
    wheel = CLIENT_WHEEL_URL.fullmatch(str(json.loads(read_direct_url()).get("url")))
    return wheel["website"] if wheel else None
