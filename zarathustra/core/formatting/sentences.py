"""Turns names and message fragments into sentences and headings."""

from collections.abc import Sequence


def capitalize(text: str) -> str:
    """Capitalize the first letter. Unlike `str.capitalize`, this keeps acronyms such as "CID"."""
    return text[:1].upper() + text[1:]


def to_sentence(text: str) -> str:
    """Turn a message fragment into a whole sentence."""
    return f"{capitalize(text).removesuffix('.')}."


def join_names(names: Sequence[str], word: str = "and", *, limit: int = 8) -> str:
    """List quoted names, as in "'a', 'b' and 'c'". A list longer than `limit` ends with the number of the others."""
    shown = list(map(repr, names))
    if len(shown) > limit:
        shown = [*shown[: limit - 1], f"{len(shown) - limit + 1:,} more"]
    return f"{', '.join(shown[:-1])} {word} {shown[-1]}" if len(shown) > 1 else "".join(shown)
