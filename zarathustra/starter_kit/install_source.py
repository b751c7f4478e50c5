"""Finds the public Git repository that this package was installed from, for install commands in `brief.md`."""

import json
import re
from functools import cache
from importlib.metadata import PackageNotFoundError, distribution
from typing import Final

DISTRIBUTION: Final = "zarathustra-avs"
# A portal shows the result to everyone, so it must have no credentials, local path or internal host name.
PUBLIC_SOURCE: Final = re.compile(r"git\+https://(github\.com|gitlab\.com|codeberg\.org)(/[\w.-]+)+@[0-9a-f]{40}")


@cache
def find_install_source() -> str | None:
    """Return the pip URL of the installed commit, or None unless it came from a well-known Git host."""
    try:
        return parse_install_source(distribution(DISTRIBUTION).read_text("direct_url.json") or "{}")
    except PackageNotFoundError:
        return None


def parse_install_source(direct_url: str) -> str | None:
    """Return the pip URL for the content of a `direct_url.json` (PEP 610), or None if it is unsafe to show."""
    origin = json.loads(direct_url)
    checkout = origin.get("vcs_info", {})
    source = f"{checkout.get('vcs')}+{origin.get('url')}@{checkout.get('commit_id')}"
    return source if PUBLIC_SOURCE.fullmatch(source) else None
