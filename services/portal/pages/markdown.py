"""Renders an owner's untrusted Markdown.

markdown-it escapes raw HTML, and nh3 then keeps only listed tags, so a bug in either one lets nothing through. The
length of a description is limited by its format.
"""

import re
from functools import lru_cache
from typing import Final
from urllib.parse import urlsplit

import nh3
from markdown_it import MarkdownIt
from markdown_it.token import Token
from markupsafe import Markup

MAX_CACHED: Final = 256
MAX_CELLS: Final = 10_000  # short rows are padded to the header's width, so 8 kB can describe a huge table
MAX_HTML: Final = 100_000  # characters; reference links repeat their address
MAX_SUMMARY: Final = 300
SCHEMES: Final = {"http", "https"}
# These turn the direction of the following text. Metadata cannot contain them, but entities such as &#x202e; can.
BIDI_CONTROLS: Final = re.compile("[\u202a-\u202e\u2066-\u2069]")
TAGS: Final = {
    *("p", "br", "hr", "blockquote", "ul", "ol", "li", "pre", "code", "em", "strong", "s", "a", "small"),
    *("h1", "h2", "h3", "h4", "table", "thead", "tbody", "tr", "th", "td"),
}
CLEANER: Final = nh3.Cleaner(
    tags=TAGS,
    attributes={"a": {"href"}, "ol": {"start"}, "*": set()},
    set_tag_attribute_values={"pre": {"tabindex": "0"}, "table": {"tabindex": "0"}},  # they scroll by keyboard
    url_schemes=SCHEMES,
    url_relative="deny",
    link_rel="nofollow noopener noreferrer ugc",
)
WITH_TABLES: Final = MarkdownIt("commonmark", {"html": False, "breaks": True}).enable(["strikethrough", "table"])
WITHOUT_TABLES: Final = MarkdownIt("commonmark", {"html": False, "breaks": True}).enable("strikethrough")
DOCUMENT: Final = MarkdownIt("commonmark", {"html": False}).enable("table")


def render_document(text: str) -> Markup:
    """Convert one of our own Markdown pages to HTML. It may quote untrusted text, but only as code."""
    return Markup(CLEANER.clean(DOCUMENT.render(text)))  # noqa: S704  (nh3 has sanitized it)


@lru_cache(MAX_CACHED)
def render_markdown(text: str) -> Markup:
    """Convert untrusted Markdown to safe HTML, with headings that start at level 3.

    If the HTML would be too large, the source is shown as plain text instead.
    """
    lines = text.split("\n")
    parser = WITH_TABLES if len(lines) * max(line.count("|") for line in lines) <= MAX_CELLS else WITHOUT_TABLES
    tokens = parser.parse(text)
    _demote_headings(tokens)
    for token in tokens:
        token.children = token.children and _disclose_links(token.children)
    html = parser.renderer.render(tokens, parser.options, {})
    if len(html) > MAX_HTML:
        return Markup('<p class="own">{}</p>').format(text)
    return Markup(CLEANER.clean(BIDI_CONTROLS.sub("", html)))  # noqa: S704  (nh3 has sanitized it)


@lru_cache(MAX_CACHED)
def summarize_markdown(text: str) -> str:
    """Return the start of the first paragraph as plain text."""
    tokens = WITHOUT_TABLES.parse(text[: 2 * MAX_SUMMARY])
    first = next((tokens[at + 1].children for at, one in enumerate(tokens) if one.type == "paragraph_open"), None)
    words = "".join(" " if one.type.endswith("break") else one.content for one in first or () if one.type != "image")
    return BIDI_CONTROLS.sub("", words)[:MAX_SUMMARY]


def _demote_headings(tokens: list[Token]) -> None:
    """Make the first heading's level h3 and deeper ones h4, so that the page's outline skips no level."""
    headings = [one for one in tokens if one.type in ("heading_open", "heading_close")]
    top = headings[0].tag if headings else ""
    for heading in headings:
        heading.tag = "h3" if heading.tag <= top else "h4"


def _disclose_links(tokens: list[Token]) -> list[Token]:
    """Turn images into links, show each link's host after its text, and unwrap links that are not web addresses."""
    result, host = [], ""
    for token in tokens:
        if token.type == "image":
            label = Token("text", "", 0, content=token.content or "image")
            link = Token("link_open", "a", 1, attrs={"href": token.attrs["src"]})
            result += [label] if host else _disclose_links([link, label, Token("link_close", "a", -1)])
        elif token.type == "link_open":
            host = find_host(str(token.attrs["href"]))
            result += [token] if host else []
        elif token.type == "link_close":
            note = Token("html_inline", "", 0, content=str(Markup(" <small>({})</small>").format(host)))
            result += [note, token] if host else []
            host = ""
        else:
            result.append(token)
    return result


def find_host(address: str) -> str:
    """Return the host of a web address; empty for any other address, or one that hides its host behind a user name."""
    try:
        parts = urlsplit(address)
    except ValueError:
        return ""
    return parts.netloc if parts.scheme in SCHEMES and "@" not in parts.netloc else ""
