"""Reads and changes variables in a Compose env file, and keeps all its other lines."""

import re
from collections.abc import Mapping
from typing import Final

from zarathustra.sdk.operators.compose import format_variables

_ASSIGNMENT: Final = re.compile(
    r"""^[ \t]*(?:export[ \t]+)?(?P<name>\w+)[ \t]*[=:][ \t]*
    (?:'(?P<single>(?:\\.|[^'\\])*)'|"(?P<double>(?:\\.|[^"\\])*)"|(?P<bare>(?!\#).*?))
    (?P<comment>[ \t]+\#.*)?[ \t]*$""",
    re.MULTILINE | re.VERBOSE,
)


def parse_variables(text: str) -> dict[str, str]:
    """Return the variables as they are written, without expanding `$`. As in Compose, the last assignment counts."""
    return {one["name"]: one["single"] or one["double"] or one["bare"] or "" for one in _ASSIGNMENT.finditer(text)}


def set_variables(text: str, variables: Mapping[str, str]) -> str:
    """Replace variables where they stand, and append the new ones."""

    def reassign(found: re.Match[str]) -> str:
        if (name := found["name"]) not in variables:
            return found[0]
        return format_variables({name: variables[name]}).rstrip() + (found["comment"] or "")

    known = parse_variables(text)
    added = format_variables({name: value for name, value in variables.items() if name not in known})
    return _ASSIGNMENT.sub(reassign, text).removesuffix("\n") + "\n" + added
