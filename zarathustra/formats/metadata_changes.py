"""Compares the versions of a project's metadata, to show its announcements and edits."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from zarathustra.core.types import Cid
from zarathustra.formats.metadata import ANNOUNCEMENT_LINK, Metadata, merge_metadata

TERMS_STAY: Final = "This version names another licence or score to beat. The published ones still apply."


@dataclass(frozen=True)
class Edit:
    """One edited field, with its old and new text from the first changed line to the last."""

    field: str
    removed: str
    added: str


@dataclass(frozen=True)
class Change:
    """The difference between a version of the metadata and the last readable one before it."""

    announcement_cid: Cid | None = None
    edits: tuple[Edit, ...] = ()
    has_other_terms: bool = False
    is_readable: bool = True


def iter_changes(published: Metadata, before: Metadata, versions: Iterable[Metadata | None]) -> Iterator[Change]:
    """Yield the change of each version that followed `before`, oldest first. None stands for an unreadable version.

    The changes of such a version show up in the next readable one, so nothing is ever dated too early.
    """
    for version in versions:
        if version is None:
            yield Change(is_readable=False)
            continue
        old, new = (_list_fields(merge_metadata(published, one)) for one in (before, version))
        edits = tuple(_build_edit(name, old[name], new[name]) for name in old if old[name] != new[name])
        yield Change(find_new_announcement(before, version), edits, has_other_terms(published, version))
        before = version


def find_new_announcement(before: Metadata, after: Metadata) -> Cid | None:
    """Return the announcement that a version posts. An edit keeps the previous link, and so posts none."""
    return None if after.announcement_cid == before.announcement_cid else after.announcement_cid


def has_other_terms(published: Metadata, version: Metadata) -> bool:
    """Return whether a replacement states a licence or a score to beat other than the published one."""
    return (
        version.licence not in ("", published.licence)
        or version.baseline_score not in (None, published.baseline_score)
        or version.margin not in (None, published.margin)
    )


def _list_fields(metadata: Metadata) -> dict[str, list[str]]:
    links = dict(metadata.links or {})
    if metadata.announcement_cid:
        del links[ANNOUNCEMENT_LINK]
    return {
        "title": [metadata.title],
        "description": metadata.description.split("\n"),
        "tags": list(metadata.tags),
        "links": sorted(f"{name}: {url}" for name, url in links.items()),
        "upload service": [metadata.drop_box],
    }


def _build_edit(field: str, old: Sequence[str], new: Sequence[str]) -> Edit:
    # difflib's time is at least quadratic, and anybody can publish thousands of lines.
    start = _count_common(old, new)
    end = _count_common(old[start:][::-1], new[start:][::-1])
    return Edit(field, "\n".join(old[start : len(old) - end]), "\n".join(new[start : len(new) - end]))


def _count_common(old: Sequence[str], new: Sequence[str]) -> int:
    length = min(len(old), len(new))
    return next((index for index in range(length) if old[index] != new[index]), length)
