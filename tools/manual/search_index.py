"""Splits the built pages into the sections that `search.js` indexes, and weighs them by their audience.

Zensical's own search has no stemming and no weights, so it cannot rank a guide above the specification.
"""

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from html.parser import HTMLParser
from pathlib import Path
from typing import Any, Final

from tools.manual.navigation import list_children, list_parts
from tools.manual.pages import HOME, Page

# A section's score is multiplied by the weight of its page, or else of its part. Guides have the weight 1.
PART_WEIGHTS: Final = {"Reference": 0.65, "For maintainers": 0.25}
PAGE_WEIGHTS: Final = {
    "CHANGELOG.md": 0.35,
    "SECURITY.md": 0.9,
    "devnet/README.md": 0.7,
    "docs/figures.md": 0.45,
    "docs/older-releases.md": 0.35,
    "docs/spec/older-contracts.md": 0.35,
    "docs/reference/contracts": 0.4,
    "docs/reference/metrics.md": 0.4,
    "docs/spec/README.md": 0.5,
}
QUESTION: Final = re.compile(r"\[([^\]]+\?)\]\(([^)]+)\.md(#[^)]+)\)")  # a link on the home page
# Each item of these pages' lists is a result of its own, because a whole list is too long to be an answer.
LIST_PAGES: Final = frozenset(
    {"docs/glossary.md", *(f"docs/reference/{name}.md" for name in ("cli", "metrics", "reasons", "settings"))}
)
HEADINGS: Final = frozenset({"h1", "h2", "h3", "h4"})
BLOCKS: Final = frozenset({"p", "li", "tr", "pre"})


@dataclass
class Section:
    """A heading, and the text of each paragraph, list item, table row and code block up to the next heading."""

    anchor: str
    heading: str = ""
    passages: list[str] = field(default_factory=list)


class SectionParser(HTMLParser):
    """Reads the sections of a page's `<article>`."""

    def __init__(self) -> None:
        super().__init__()
        self.sections: list[Section] = []
        self._in_heading = False

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if tag in HEADINGS:
            self.sections.append(Section(dict(attrs).get("id") or ""))
            self._in_heading = True
        elif tag in BLOCKS and self.sections:
            self.sections[-1].passages.append("")

    def handle_endtag(self, tag: str) -> None:
        if tag in HEADINGS:
            self._in_heading = False

    def handle_data(self, data: str) -> None:
        if self._in_heading:
            self.sections[-1].heading += data.replace("¶", "")
        elif self.sections and self.sections[-1].passages:
            self.sections[-1].passages[-1] += data


def build_index(site: Path, pages: Mapping[str, Page]) -> str:
    """Return a script that defines the sections. A page that was opened as a file could not fetch them as JSON.

    A question on the home page is indexed with the section that answers it, because it has the readers' own words.
    """
    records: list[dict[str, Any]] = []
    for part, listed in list_parts(pages).items():
        for parent in listed:
            weight = PAGE_WEIGHTS.get(parent.source, PART_WEIGHTS.get(part, 1))
            children = [child for child in list_children(parent, pages) if child not in listed]
            for page in (parent, *children):
                common = {"part": part, "page": page.title, "weight": weight}
                records += [{**common, **record} for record in _list_records(site, page)]
    for question, name, anchor in QUESTION.findall(pages[HOME].content.decode()):
        for record in records:
            if record["url"] == f"{name.replace('README', 'index')}.html{anchor}":
                record.setdefault("questions", []).append(question)
    return f"window.manualSections = {json.dumps(records, ensure_ascii=False, separators=(',', ':'))};\n"


def _list_records(site: Path, page: Page) -> Iterator[dict[str, Any]]:
    html = (site / page.url).read_text(encoding="utf-8")
    parser = SectionParser()
    parser.feed(html[html.index("<article") : html.index("</article>")])
    for section in parser.sections:
        url = f"{page.url}#{section.anchor}"
        passages = [" ".join(passage.split()) for passage in section.passages if passage.strip()]
        if page.source in LIST_PAGES:
            for passage in passages:
                term, separator, _ = passage.replace(" (", ": ").partition(": ")
                heading = term if separator and len(term) < 50 else section.heading
                yield {"url": url, "heading": heading, "passages": [passage]}
        elif passages:
            yield {"url": url, "heading": section.heading, "passages": passages}
