"""Converts a project's metadata to its form in the API, with the terms that it was published with."""

from contextlib import suppress
from dataclasses import replace

import msgspec

from services.portal.schemas import About
from zarathustra.core.errors import Invalid
from zarathustra.formats.metadata import Metadata, merge_metadata
from zarathustra.store.cid import parse_cid


def build_about(found: Metadata) -> About:
    links = dict(found.links or {})
    preprocessing_cid = None
    with suppress(Invalid):
        preprocessing_cid = parse_cid(found.preprocessing_cid or "").cid
    about = About(found.title, found.description, found.licence, found.tags, links, found.drop_box, preprocessing_cid)
    return replace(
        about,
        baseline_score=found.baseline_score,
        margin=found.margin,
        release_key=found.release_key,
        released_by=found.released_by,
        host_grades=found.host_grades,
        predecessor=found.predecessor,
        dataset=found.dataset,
        counts_best=found.counts_best,
        announcement_cid=found.announcement_cid,
    )


def merge_about(published: bytes | None, latest: bytes | None) -> About | None:
    """Merge the cached `About` documents of a project's first and latest metadata; None if neither is readable.

    Without the first, there are no terms. Otherwise an owner could replace them by withholding that file.
    """
    first, last = (msgspec.json.decode(one or b"null", type=Metadata | None) for one in (published, latest))
    shown = last or first
    return None if shown is None else build_about(merge_metadata(first or Metadata(title=""), shown))
