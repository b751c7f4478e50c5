"""Finds the CIDs of the files that an artefact depends on, such as a base model or an evaluator's data set."""

import re
from collections.abc import Iterator

from zarathustra.core.errors import Invalid
from zarathustra.core.types import Cid
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES
from zarathustra.formats.strict_json import parse_object

CID = re.compile("b[a-z2-7]{58}")  # version 1 with sha2-256, as `compute_cid` writes it
# The line that names a Python evaluator's data set. Services that hold keys look for it, and must not parse the code.
_DATA_LINE = re.compile(rb"""^DATA = ["']([0-9A-Za-z]{1,64})["']""", re.MULTILINE)
# A JSON string that is a CID in one of the two forms that tools print, with or without the scheme.
_LINK = re.compile(rb'"(?:ipfs://)?(%b|Qm[1-9A-HJ-NP-Za-km-z]{44})"' % CID.pattern.encode())


def iter_linked_cids(content: bytes) -> Iterator[Cid]:
    """Yield the CIDs in one of a project's files, whatever its format, so that gateways keep files of later formats.

    The base model or data set comes first. The CIDs are untrusted, and may repeat.
    """
    if len(content) <= MAX_ARCHITECTURE_BYTES and (named := find_named_cid(content)):
        yield named
    if is_json_object(content):
        yield from (Cid(link[1].decode()) for link in _LINK.finditer(content))


def is_json_object(start: bytes) -> bool:
    """Return whether a file that begins with these bytes may be a JSON object."""
    return start[:1024].lstrip().startswith(b"{")


def find_named_cid(artefact: bytes) -> Cid | None:
    """Return the CID of the base model or data set that an artefact references, or None if none can be found."""
    try:
        match parse_object(artefact, max_bytes=MAX_ARCHITECTURE_BYTES):
            case {"base": {"cid": str(cid)}} | {"data": {"cid": str(cid)}}:
                return Cid(cid)
    except Invalid:
        line = _DATA_LINE.search(artefact)  # Python, or malformed JSON that the evaluation will reject
        return None if line is None else Cid(line[1].decode())
    return None
