"""Markdown building blocks for generated pages."""

from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from textwrap import wrap

MAX_WIDTH = 120


def build_page(title: str, source: str, *blocks: str) -> str:
    """Join blocks into a page whose first line says what it was generated from."""
    first = f"*Written by `make generate` from {source}. Do not edit this page.*"
    return "\n\n".join([first, f"# {title}", *blocks]) + "\n"


def build_paragraph(text: str, *, first: str = "", indent: str = "") -> str:
    """Wrap a paragraph to lines of at most MAX_WIDTH characters."""
    lines = wrap(
        text, MAX_WIDTH, initial_indent=first, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False
    )
    return "\n".join(lines)


def build_list(items: Iterable[str]) -> str:
    """Format items as a bulleted list."""
    return "\n".join(build_paragraph(item, first="- ", indent="  ") for item in items)


def build_table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Format a table. Cells must not contain line breaks."""
    lines = [header, ["---"] * len(header), *rows]
    return "\n".join(f"| {' | '.join(cell.replace('|', chr(92) + '|') for cell in line)} |" for line in lines)


def share[T: Hashable](items: Mapping[str, Iterable[T]]) -> Iterator[tuple[str, list[T]]]:
    """Group items by the set of owners that have them, under a heading of those owners. The most shared come first."""
    owners: defaultdict[T, list[str]] = defaultdict(list)
    for owner, things in items.items():
        for thing in things:
            owners[thing].append(owner)
    shared: defaultdict[tuple[str, ...], list[T]] = defaultdict(list)
    for thing, holders in owners.items():
        shared[tuple(holders)].append(thing)
    for names in sorted(shared, key=lambda names: (-len(names), [*items].index(names[0]))):
        yield f"## {', '.join(names)}", shared[names]


def fill_between(text: str, start: str, end: str, content: str, *, of: str) -> str:
    """Replace the text between two markers. Raises ValueError, naming `of`, if a marker is missing."""
    before, found_start, rest = text.partition(start)
    _, found_end, after = rest.partition(end)
    if not found_start or not found_end:
        raise ValueError(f"{of} lacks the markers {start} and {end}")
    return f"{before}{start}\n\n{content}\n\n{end}{after}"


def quote(text: str) -> str:
    """Format text as inline code."""
    return f"`{text}`"


def capitalise(text: str) -> str:
    """Capitalize the first letter, and leave the others as they are."""
    return text[:1].upper() + text[1:]
