"""Adapts GitHub's Markdown to the generator's dialect, so that pages need only be written for GitHub."""

import re
from typing import Final

LIST_MARKER: Final = re.compile(r"(?:[-*]|\d{1,2}\.) +")
FENCE: Final = re.compile(r"`{3,}")
TABLE_ROW: Final = re.compile(r"^\|.*", re.MULTILINE)
CODE: Final = re.compile(r"`[^`]+`")
WIDE_DIAGRAM: Final = "```mermaid\nflowchart LR\n"
TALL_DIAGRAM: Final = "```mermaid\nflowchart TB\n"  # the site's column is narrow, and has no button to zoom in


def adapt_markdown(text: str) -> str:
    text = TABLE_ROW.sub(lambda row: CODE.sub(_unescape_pipes, row[0]), text)
    return _indent_lists(text).replace(WIDE_DIAGRAM, TALL_DIAGRAM)


def _unescape_pipes(code: re.Match[str]) -> str:
    """In a table's inline code, GitHub needs a backslash before a pipe, and the generator would show it."""
    return code[0].replace(r"\|", "|")


def _indent_lists(text: str) -> str:
    """Indent the content of list items by four spaces for each level, instead of by the width of their markers."""
    lines = []
    open_items: list[int] = []  # the column at which each enclosing item's content starts
    fence = ""
    follows_block = False
    for line in text.split("\n"):
        content = line.lstrip(" ")
        column = len(line) - len(content)
        if content and not fence:
            open_items = [start for start in open_items if start <= column]
        own_indent = column - max(open_items, default=0)
        lines.append(" " * (4 * len(open_items) + own_indent) + content if content else "")
        if fence:
            fence = "" if content == fence else fence
        elif opening := FENCE.match(content):
            fence = opening[0]
        elif marker := LIST_MARKER.match(content):
            if follows_block:  # without a blank line, the item would continue that paragraph
                lines.insert(-1, "")
            follows_block = False
            open_items.append(column + marker.end())
        elif not content:
            follows_block = True
    return "\n".join(lines)
