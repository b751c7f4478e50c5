"""The evaluator formats that this release knows, for services that do not parse evaluators and load no numpy."""

from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.formats.evaluators import holdout
from zarathustra.formats.limits import MAX_EVALUATOR_BYTES
from zarathustra.formats.strict_json import parse_object

# Attesters of release 0.2.0 and before reject a score in these formats, and a rejected performer is slashed. So
# operators enable them only after the whole network has upgraded.
OPT_IN_FORMATS: Final = (holdout.FORMAT,)
JSON_FORMATS: Final = ("evaluator/1", *OPT_IN_FORMATS)


def find_format(evaluator: bytes) -> str:
    """Return the format that a JSON evaluator names, or "" for Python and for a malformed file."""
    try:
        name = parse_object(evaluator, max_bytes=MAX_EVALUATOR_BYTES).get("format")
    except Invalid:
        return ""
    return name if isinstance(name, str) else ""
