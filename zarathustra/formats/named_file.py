"""Finds the CID of the file that an artefact depends on: an architecture's base model or an evaluator's data set."""

import re

from zarathustra.core.errors import Invalid
from zarathustra.core.types import Cid
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES
from zarathustra.formats.strict_json import parse_object

# The line that names a Python evaluator's data set. Services that hold keys look for it, and must not parse the code.
_DATA_LINE = re.compile(rb"""^DATA = ["']([0-9A-Za-z]{1,64})["']""", re.MULTILINE)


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
