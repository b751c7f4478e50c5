"""Lists the categories of a column, and reports values that are merged, or that a reader might expect to be."""

from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence
from typing import Final

import numpy as np

from zarathustra.formats.metadata import clean_text
from zarathustra.formats.preprocessing import (
    Array,
    Target,
    fold_text,
    list_case_sensitive,
    match_categories,
    normalize_category,
)
from zarathustra.formats.preprocessing.file import is_spelling

MAX_EXACT: Final = 2**53  # float64 holds every integer below this
MANY_MERGED: Final = 0.05  # of a column's distinct values; among a million measurements, fewer collide by chance
MERGED_IDENTIFIERS: Final = 0.01  # above this, large whole numbers are not a quantity that happens to collide
MIN_WORD: Final = 3  # letters; in shorter codes, such as the genotypes AA and Aa, case often has a meaning
KEPT_APART: Final = "kept apart, although only case differs"
MERGED: Final = "merged spellings"


def list_categories(values: Array) -> tuple[str, ...]:
    """Return the sorted categories or classes of a column without missing values, each in its most frequent spelling.

    Names that differ in case stay different.
    """
    if values.dtype != object:
        return tuple(str(one + 0).removesuffix(".0") for one in np.unique(values).tolist())  # + 0 turns -0.0 into 0.0
    return tuple(sorted(clean_text(found[0]) for found in _group_spellings(values, normalize_category)))


def build_target(name: str, classes: tuple[str, ...], spellings: Mapping[str, str]) -> Target:
    """Return a target that remembers the host's own texts for its classes."""
    pairs = tuple((one, spellings[one]) for one in classes if one in spellings and is_spelling(one, spellings[one]))
    return Target(name, classes, spellings=pairs)


def list_input_categories(values: Array) -> tuple[str, ...]:
    """Return the categories of an input's text column, which merges ordinary words such as north, North and NORTH.

    Case is kept if it may have a meaning: in short codes, and in mixed forms such as AaBb.
    """
    groups = _group_spellings(values, fold_text)
    variants = [text for group in groups if len(set(map(normalize_category, group))) > 1 for text in group]
    has_words = any(sum(map(str.isalpha, text)) >= MIN_WORD for text in variants)
    if variants and not (has_words and all(map(_has_plain_case, variants))):
        return list_categories(values)
    return tuple(sorted(clean_text(group[0]) for group in groups))


def _has_plain_case(text: str) -> bool:
    return all(word in (word.lower(), word.upper(), word.title(), word.capitalize()) for word in text.split())


def compare_spellings(name: str, values: Array, categories: Sequence[str]) -> dict[str, str]:
    """Return an example of two texts that share a category, and one of two categories that differ only in case."""
    texts = np.array(sorted(set(values.tolist()) - {None}), object)
    codes = match_categories(categories, texts)
    shared = np.flatnonzero(np.bincount(codes[codes >= 0]) > 1)
    examples = {
        MERGED: texts[codes == shared[0]].tolist() if len(shared) else [],
        KEPT_APART: sorted(list_case_sensitive(categories), key=fold_text),
    }
    return {topic: f"{one[0][:30]!r} and {one[1][:30]!r} in {name}" for topic, one in examples.items() if one}


def _group_spellings(values: Array, key: Callable[[str], str]) -> Sequence[Sequence[str]]:
    """Group the distinct texts that have the same key. In each group, the most frequent one comes first."""
    groups: dict[str, list[str]] = defaultdict(list)
    for text, _ in sorted(Counter(values.tolist()).items(), key=lambda pair: (-pair[1], pair[0])):
        groups[key(text)].append(text)
    return list(groups.values())


def is_identifier(known: Array) -> bool:
    """Return whether numbers are repeated identifiers that float32 would confuse, such as barcodes."""
    if not len(known) or not _is_whole(known) or not 2**24 < np.abs(known).max() < MAX_EXACT:
        return False
    distinct, counts = np.unique(known, return_counts=True)
    return bool(2 * (counts == 1).sum() <= len(known) and _count_merged(distinct) >= MERGED_IDENTIFIERS * len(distinct))


def describe_rounding(name: str, known: Array) -> str:
    """Say how many of a column's numbers float32 cannot tell apart. The result is empty if that does not matter."""
    with np.errstate(over="ignore"):
        if (known.astype(np.float32) == known).all():
            return ""
    distinct = np.unique(known)
    merged = _count_merged(distinct)
    if merged <= (0 if _is_whole(distinct) else MANY_MERGED * len(distinct)):
        return ""
    return f"{name} ({len(distinct) - merged:,} of {len(distinct):,} distinct values remain)"


def _count_merged(distinct: Array) -> int:
    """Count the sorted numbers that equal their predecessor in float32."""
    with np.errstate(over="ignore"):
        rounded = distinct.astype(np.float32)
    return int((rounded[1:] == rounded[:-1]).sum())


def _is_whole(values: Array) -> bool:
    return bool((values == np.rint(values)).all())
