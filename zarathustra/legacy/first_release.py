"""Detects projects that attesters of release 0.1.0 cannot parse, and for which they would reject every score."""

from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.formats.evaluators.data_set import DTYPES
from zarathustra.formats.limits import MAX_EVALUATOR_BYTES
from zarathustra.formats.named_file import find_named_cid
from zarathustra.formats.open_architecture import OpenArchitecture, parse_any_architecture
from zarathustra.formats.python_evaluator import is_python  # noqa: TID251
from zarathustra.formats.strict_json import parse_object
from zarathustra.formats.tensor_file import find_shapes, read_tensors
from zarathustra.store.port import ArtefactReader

FIRST_DTYPES: Final = {name: DTYPES[name] for name in ("F32", "F16", "U8", "I64")}
LATER_KEYS: Final = frozenset({"difference_range", "bytes_per_token"})


async def needs_second_release(architecture: bytes, evaluator: bytes, artefacts: ArtefactReader) -> bool:
    """Return whether a project uses a feature that was added in release 0.2.0, which 0.1.0 cannot evaluate.

    Those features are the `exact` engine and some additions to the `cpu` and `cuda` engines. Raises Invalid for a file
    that every release rejects, and Retry if the data set cannot be fetched.
    """
    parsed = parse_any_architecture(architecture)
    if isinstance(parsed, OpenArchitecture) or parsed.is_bit_exact:
        return parsed.engine_spec.is_legacy  # later engines have their own entry in FORMATS
    if any(node.owner != node.id for node in parsed.nodes) or _has_later_keys(evaluator):
        return True
    cid = find_named_cid(evaluator)
    return cid is not None and not _has_first_dtypes(await artefacts.fetch(cid, max_bytes=MAX_DATA_BYTES))


def _has_later_keys(evaluator: bytes) -> bool:
    if is_python(evaluator):
        return False
    document = parse_object(evaluator, max_bytes=MAX_EVALUATOR_BYTES)
    data = document.get("data")
    return not LATER_KEYS.isdisjoint(document) or (isinstance(data, dict) and "stream" in data)


def _has_first_dtypes(data: bytes) -> bool:
    try:
        read_tensors(data, find_shapes(data), FIRST_DTYPES)
    except Invalid:
        return False
    return True
