"""Distinguishes misspelt configuration keys from keys that a newer software version added, which are preserved."""

from collections.abc import Iterable, Mapping
from difflib import get_close_matches
from typing import Any, Final

# Similarity thresholds, as difflib measures them. A less similar key may belong to a newer release.
ALIKE: Final = 0.8  # `license` for `licence`
NEARLY_THE_SAME: Final = 0.9  # LOGLEVEL for LOG_LEVEL; for long or unprefixed names. No two settings are closer


def find_intended_key(name: str, known: Iterable[str], *, alike: float = ALIKE) -> str | None:
    """Return the known key that `name` is probably a misspelling of, or None if it may be from a newer release."""
    return next(iter(get_close_matches(name, list(known), n=1, cutoff=alike)), None)


def find_unknown_entries(found: Mapping[str, Any], written: Mapping[str, Any]) -> dict[str, Any]:
    """Return the configuration entries in `found`, at any depth, that this release does not know and would drop."""
    shared = [name for name in found if isinstance(found[name], dict) and isinstance(written.get(name), dict)]
    inner = {name: find_unknown_entries(found[name], written[name]) for name in shared}
    return {name: inner.get(name, value) for name, value in found.items() if name not in written or inner.get(name)}


def restore_unknown_entries(written: Mapping[str, Any], added: Mapping[str, Any]) -> dict[str, Any]:
    """Merge the unknown entries from `find_unknown_entries` back into the document that this release writes."""
    shared = [name for name in written if isinstance(written[name], dict) and isinstance(added.get(name), dict)]
    new = {name: value for name, value in added.items() if name not in written}
    return {**written, **{name: restore_unknown_entries(written[name], added[name]) for name in shared}, **new}
