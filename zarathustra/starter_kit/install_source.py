"""Builds the pip command that adds an extra. The package is on no index, so the command must name its source."""

import json
import os
import re
import shlex
from pathlib import Path
from typing import Final
from urllib.parse import unquote, urlsplit

from zarathustra.system.installation import CLIENT_WHEEL_URL, DISTRIBUTION, read_direct_url

# A portal shows the result to everyone, so it must have no credentials, local path or internal host name.
PUBLIC_SOURCE: Final = re.compile(r"git\+https://(github\.com|gitlab\.com|codeberg\.org)(/[\w.-]+)+@[0-9a-f]{40}")


def build_requirement(source: str, extra: str = "") -> str:
    """Return pip's argument for the package at a URL, quoted for Unix shells, PowerShell and cmd alike."""
    return f'"{DISTRIBUTION}[{extra}] @ {source}"' if extra else source


def is_client_wheel(url: str) -> bool:
    return CLIENT_WHEEL_URL.fullmatch(url) is not None


def build_install_hint(extra: str, *, is_public: bool = False) -> str:
    """Return the pip command that adds an extra, from the folder, wheel or Git commit of this installation.

    Set `is_public` for text that is read on other machines, so that it has no local path. If there is no source to
    name, the command is for a clone, and a remark after it says so.
    """
    if source := find_install_source():
        return f"pip install {build_requirement(source, extra)}"
    origin = json.loads(read_direct_url())
    url = urlsplit(origin.get("url", ""))
    path = Path(unquote(url.path), origin.get("subdirectory", ""))
    if is_public or url.scheme != "file" or not os.path.exists(path):  # unlike Path.exists, it never raises
        return f'pip install ".[{extra}]" (in a clone of Zarathustra\'s repository)'
    editable = "-e " if origin.get("dir_info", {}).get("editable") else ""
    return f"pip install {editable}{shlex.quote(f'{path}[{extra}]')}"


def find_install_source() -> str | None:
    """Return the pip URL of this installation, or None unless it came from a portal or a well-known Git host."""
    return parse_install_source(read_direct_url())


def parse_install_source(direct_url: str) -> str | None:
    """Return the pip URL for the content of a `direct_url.json` (PEP 610), or None if it is unsafe to show."""
    origin = json.loads(direct_url)
    if is_client_wheel(url := str(origin.get("url"))):
        return url
    checkout = origin.get("vcs_info", {})
    source = f"{checkout.get('vcs')}+{origin.get('url')}@{checkout.get('commit_id')}"
    return source if PUBLIC_SOURCE.fullmatch(source) else None
