"""Turns citations of the manual into addresses that the reader can open.

A message cites a page by its path in the repository, such as `docs/guides/host.md`, and a test checks that the page
exists. Most users have no clone, so `link_pages` replaces the path with the page's URL on their network's website.
"""

import re
from pathlib import Path
from typing import Final

from zarathustra.system.config_folder import read_record, save_record
from zarathustra.system.installation import find_wheel_website

CITATION: Final = re.compile(r"(?<![\w/.-])docs/(?P<page>[\w/-]+)\.md\b")
CLONE: Final = Path(__file__).resolve().parents[2]
RECORD: Final = ("manual", "website")
UNKNOWN_WEBSITE: Final = "<your network's website>"


def link_pages(text: str, *, website: str = "") -> str:
    """Replace each citation in a text with the page's address, on `website` if the caller knows it. Anchors stay."""
    if website:
        return CITATION.sub(lambda citation: website + build_page_path(citation["page"]), text)
    return CITATION.sub(_locate_page, text)


def remember_website(website: str) -> None:
    """Save a network's website, for an installation that came neither from a clone nor from a website."""
    save_record(*RECORD, website)


def build_page_path(page: str) -> str:
    """Return the path on a website of a page such as `guides/host`."""
    return "/docs/" + re.sub(r"(^|/)README$", r"\1index", page) + ".html"


def _locate_page(citation: re.Match[str]) -> str:
    """Prefer the place that this installation came from, because its manual describes the same release."""
    file = CLONE / citation[0]
    if file.is_file():
        return str(file)
    website = find_wheel_website() or read_record(*RECORD) or UNKNOWN_WEBSITE
    return website + build_page_path(citation["page"])
