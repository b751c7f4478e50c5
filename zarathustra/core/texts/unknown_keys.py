"""Names that a later release added to a document or an environment are left alone, and kept. Misspelt ones are not."""

from collections.abc import Iterable, Mapping
from difflib import get_close_matches
from typing import Any, Final

# As difflib measures it. What is less alike may be a later release's.
ALIKE: Final = 0.8  # `license` for `licence`
NEARLY_THE_SAME: Final = 0.9  # LOGLEVEL for LOG_LEVEL, among names that are long or others': no setting is nearer


def find_meant(name: str, known: Iterable[str], *, alike: float = ALIKE) -> str | None:
    """Return which of the `known` names an unknown one misspells; None if a later release may have added it."""
    return next(iter(get_close_matches(name, list(known), n=1, cutoff=alike)), None)


def find_added(found: Mapping[str, Any], written: Mapping[str, Any]) -> dict[str, Any]:
    """Return what a document has under names that this release would not have written, at any depth."""
    shared = [name for name in found if isinstance(found[name], dict) and isinstance(written.get(name), dict)]
    inner = {name: find_added(found[name], written[name]) for name in shared}
    return {name: inner.get(name, value) for name, value in found.items() if name not in written or inner.get(name)}


def add_back(written: Mapping[str, Any], added: Mapping[str, Any]) -> dict[str, Any]:
    """Return the document that this release writes, with what `find_added` found in the one before."""
    shared = [name for name in written if isinstance(written[name], dict) and isinstance(added.get(name), dict)]
    new = {name: value for name, value in added.items() if name not in written}
    return {**written, **{name: add_back(written[name], added[name]) for name in shared}, **new}
