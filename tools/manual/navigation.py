"""Derives the site's navigation from `docs/README.md`: each of its sections is a tab, with the pages in its table."""

import re
from collections.abc import Mapping
from typing import Any, Final

from tools.manual.pages import HOME, Page

SECTION: Final = re.compile(r"^## (.+)\n((?:(?!## ).*\n)*)", re.MULTILINE)
LINK: Final = re.compile(r"\]\(([^)#]+)")

Parts = Mapping[str, list[Page]]
"""The pages of each part of the manual, by the part's heading."""


def list_parts(pages: Mapping[str, Page]) -> Parts:
    """Return the manual's parts. A page that several of them link to belongs to the first."""
    unlisted = {page.name: page for page in pages.values()}
    parts = {}
    for heading, text in SECTION.findall(pages[HOME].content.decode()):
        table = "\n".join(line for line in text.splitlines() if line.startswith("|"))
        parts[heading] = [unlisted.pop(name) for name in LINK.findall(table) if name in unlisted]
    return parts


def list_children(page: Page, pages: Mapping[str, Page]) -> list[Page]:
    """Return the pages that a folder's page leads to inside its folder, such as the chapters of the specification."""
    folder = page.source.removesuffix("/README.md")
    linked = (pages[source] for source in dict.fromkeys(page.links) if source != page.source)
    return [child for child in linked if child.source.startswith(f"{folder}/") and child.source.endswith(".md")]


def build_navigation(pages: Mapping[str, Page]) -> list[dict[str, Any]]:
    """Return the generator's `nav` setting. The first tab begins with the home page."""
    parts = list_parts(pages)
    listed = {page.source for part in parts.values() for page in part}

    def build_entry(page: Page) -> dict[str, Any]:
        children = [child for child in list_children(page, pages) if child.source not in listed]
        if children:
            return {page.title: [page.name, *({child.title: child.name} for child in children)]}
        return {page.title: page.name}

    tabs = {heading: [build_entry(page) for page in part] for heading, part in parts.items()}
    next(iter(tabs.values())).insert(0, {"Contents": pages[HOME].name})
    return [{heading: entries} for heading, entries in tabs.items()]
