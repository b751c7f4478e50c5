"""Finds the file formats that an evaluation uses, and those among them that operators must enable first.

A new format is opt-in because operators on the previous release cannot score it.
"""

import re
from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import FLOAT32, MODULE_FORMATS, OPEN_FORMATS
from zarathustra.formats.engines import find_engine
from zarathustra.formats.language_model import ARCHITECTURE_6
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES
from zarathustra.formats.strict_json import parse_object
from zarathustra.formats.versions import (
    KNOWN_FORMATS,
    STANDARD_FORMATS,
    find_later_format,
    find_opt_in_format,
)

_VERSION: Final = re.compile("[1-9][0-9]{0,3}")


def list_opt_ins(architecture: bytes, evaluator: bytes) -> list[str]:
    """Return the formats that an operator must enable in its FORMATS setting to score these files."""
    return [name for name in list_used_formats(architecture, evaluator) if name not in STANDARD_FORMATS]


def add_standard_formats(enabled: Iterable[str]) -> tuple[str, ...]:
    """Return the list to write into a network file or FORMATS: the standard formats, and then the `enabled` ones.

    This release ignores the standard names, but the previous one uses only the formats that are listed.
    """
    return tuple(dict.fromkeys((*STANDARD_FORMATS, *enabled)))


def list_used_formats(architecture: bytes, evaluator: bytes = b"") -> list[str]:
    """Return the formats that a service must know to score these files, apart from each kind's first version.

    The engine `float32-large` is reported as `float32`, `architecture/3` needs `architecture/2` as well, and
    `architecture/5` needs `architecture/4`.

    This looks only at the declared names and does not validate the files, because two software versions may reject a
    file for different reasons.
    """
    names = [name] if (name := find_opt_in_format(evaluator)) else []
    with suppress(Invalid):
        document = parse_object(architecture, max_bytes=MAX_ARCHITECTURE_BYTES)
        if (engine := find_engine(document.get("engine"))) and not engine.is_legacy:
            names.append(FLOAT32)
        if document.get("format") in OPEN_FORMATS:
            names += OPEN_FORMATS[: OPEN_FORMATS.index(document["format"]) + 1]
        if document.get("format") in MODULE_FORMATS:
            names += MODULE_FORMATS[: MODULE_FORMATS.index(document["format"]) + 1]
        if document.get("format") == ARCHITECTURE_6:
            names.append(ARCHITECTURE_6)
    return names


def find_unsupported_format(needed: Iterable[str], listed: Collection[object]) -> str:
    """Return one of the `needed` formats that a gateway or relayer lacks, given those that it lists, or else ""."""
    return next((name for name in needed if name not in listed), "")


def require_known_format(evaluator: bytes, architecture: bytes = b"") -> None:
    """Raise Retry(BAD_FORMAT) if one of the owner's files declares a later release's format, so that operators abstain.

    Calling the file invalid instead would let a quorum that has not upgraded yet end a sound project.
    """
    name = (
        find_later_format(evaluator)
        or _find_later_json_format(evaluator, "evaluator")
        or _find_later_json_format(architecture, "architecture")
    )
    if name:
        raise Retry(Reason.BAD_FORMAT, f"{name} needs a newer release of Zarathustra")


def _find_later_json_format(raw: bytes, kind: str) -> str:
    """Return a JSON file's format if it is an unknown version of this kind of file, and else ""."""
    with suppress(Invalid):
        name = str(parse_object(raw, max_bytes=MAX_ARCHITECTURE_BYTES).get("format"))
        declared_kind, _, version = name.partition("/")
        is_known = version == "1" or name in KNOWN_FORMATS
        if declared_kind == kind and _VERSION.fullmatch(version) and not is_known:
            return name
    return ""
