"""Tolerant parsing of hand-edited JSON, TOML and text files, with helpful error messages.

Byte order marks, UTF-16, CR line endings, and no-break or invisible spaces between values are accepted. Any other
problem is reported with its line, column, cause and a fix. Errors never quote values, which may be secrets.

Untrusted, published files are parsed by `formats.strict_json` instead, which tolerates none of this.
"""

import json
import re
import tomllib
from bisect import bisect
from collections.abc import Callable, Sequence
from types import MappingProxyType
from typing import Any, Final, NoReturn

from zarathustra.core.decoding import decode_unicode

MAX_NESTING: Final = 32  # levels of brackets; valid files have five

# An unterminated string matches to the end of the file. Restarting the search at each quote would take quadratic time.
_JSON_STRING: Final = r'"(?:[^"\\]|\\.)*+"?'
_STRING_OR_BRACKET: Final = re.compile(rf"{_JSON_STRING}|[\[{{]|[\]}}]", re.DOTALL)
_STEPS: Final = {"[": 1, "{": 1, "]": -1, "}": -1}
_TOML_TEXTS: Final = r'""".*?(?:"""|\Z)|\'\'\'.*?(?:\'\'\'|\Z)|"(?:[^"\\\n]|\\.)*+"?|\'[^\'\n]*+\'?|#[^\n]*'
_WIDE_SPACES: Final = "\u00a0\u1680\u2000-\u200a\u202f\u205f\u3000"  # no-break, thin, ideographic …
_ZERO_WIDTH: Final = "\u00ad\u200b-\u200f\u2060\ufeff"  # soft hyphen, zero-width characters, direction marks, BOM
_INVISIBLE: Final = re.compile(f"[{_ZERO_WIDTH}]")
_WIDE: Final = re.compile(f"[{_WIDE_SPACES}]")
_LONE_RETURN: Final = re.compile(r"\r(?!\n)")
_QUOTES: Final = MappingProxyType({'"': '"', "'": "'", "“": "”", "‘": "’"})  # opening and closing

# Advice for the character at which the parser stopped.
_CAUSES: Final = MappingProxyType(
    {
        "'": "a single quote: JSON strings need double quotes",
        "/": "a comment: JSON has none, so remove it",
        "#": "a comment: JSON has none, so remove it",
        **dict.fromkeys("“”„‟«»″", 'a curly quote: write a plain "'),
        **dict.fromkeys("‘’‚‛‹›′´", 'a curly or slanted quote: write a plain "'),
        "`": "a Markdown code fence: remove the lines that begin with ```",
        "<": "a merge conflict marker or an HTML tag: remove it",
        **dict.fromkeys("−–—", "a dash: write a plain -"),
        **dict.fromkeys("，،", "a non-ASCII comma: write a plain ,"),
        **dict.fromkeys("：", "a non-ASCII colon: write a plain :"),
        ";": "a semicolon: write a comma",
    }
)
_WORDS: Final = MappingProxyType({"True": "true", "False": "false", "None": "null", "undefined": "null"})
# The messages of Python's JSON parser, and friendlier replacements.
_PARSER_MESSAGES: Final = (
    ("Expecting property name", "expected a key in double quotes"),
    ("Expecting ',' delimiter", "a comma or a closing bracket is missing before this"),
    ("Expecting ':' delimiter", "a colon is missing before this"),
    (
        "Expecting value",
        "expected a value: a string in double quotes, a number, true, false, null, a list or an object",
    ),
    ("Unexpected UTF-8 BOM", "an invisible byte order mark (BOM): save the file as UTF-8 without it"),
    ("Extra data", "extra text after the last bracket: remove it"),
    ("Unterminated string", "this string has no closing quote"),
    ("Invalid control character", r"a line break or a tab inside a string: write \n or \t"),
    ("Invalid \\", r"an invalid escape sequence: write \\ for a backslash"),
)


def decode_text(raw: bytes) -> str:
    """Decode a hand-edited file. Raises NotUnicodeError.

    A lone CR becomes LF, because parsers do not treat it as a line ending. Other line endings are kept.
    """
    return _LONE_RETURN.sub("\n", decode_unicode(raw))


class FileSecret(str):
    """A secret that was read from a file, where spaces around it may or may not be part of it."""

    __slots__ = ()


def decode_secret(raw: bytes) -> FileSecret:
    """Decode a secret file and strip its line endings. Spaces are kept, because they may be part of a password.

    A file that contains only whitespace counts as empty. Errors never quote the content.
    """
    text = decode_unicode(raw)
    return FileSecret(text.strip("\r\n") if text.strip() else "")


def is_quoted(text: str) -> bool:
    """Return whether a text starts with a quote and ends with the matching one."""
    return len(text) > 1 and _QUOTES.get(text[0]) == text[-1]


def unquote(text: str) -> str:
    """Return an environment variable's value without the whitespace and the pair of quotes around it.

    A shell removes the quotes of `NAME="value"`, but `docker run --env-file` keeps them. Raises ValueError if an
    opening quote is not closed at the end of the value.
    """
    text = text.strip()
    if text[:1] not in _QUOTES:
        return text
    if not is_quoted(text) or text[-1] in text[1:-1]:
        raise ValueError("the value has stray quotes: write it without any")
    return text[1:-1].strip()


def tidy_json(text: str) -> str:
    """Remove invisible characters and normalize unusual spaces between the values of a JSON document."""
    return _normalize_spaces(text, _JSON_STRING)


def parse_json(text: str) -> Any:
    """Parse a JSON document. Raises ValueError with the line number for a syntax error or a duplicate key."""
    text = tidy_json(text)
    if is_nested_too_deep(text):
        raise ValueError(f"more than {MAX_NESTING} levels of brackets")
    try:
        return json.loads(text, object_pairs_hook=lambda pairs: build_object(pairs, text))
    except json.JSONDecodeError as error:
        raise explain_json(error) from None


def is_nested_too_deep(text: str) -> bool:
    """Return whether brackets outside strings nest deeper than MAX_NESTING. Call this before parsing.

    The JSON parser recurses in C. The depth at which it raises an error or crashes the process depends on the platform,
    and on libraries such as py_ecc that raise the recursion limit.
    """
    depth = 0
    for match in _STRING_OR_BRACKET.finditer(text):
        depth += _STEPS.get(match.group(), 0)
        if depth > MAX_NESTING:
            return True
    return False


def parse_toml(text: str, *, parse_float: Callable[[str], Any] = float) -> dict[str, Any]:
    """Parse a TOML document. Raises ValueError with the line number."""
    # The newline makes errors on the last line report a line number.
    text = _normalize_spaces(text, _TOML_TEXTS).replace("\r\n", "\n") + "\n"
    _refuse_long_keys(text)
    try:
        return tomllib.loads(text, parse_float=parse_float)
    except RecursionError:
        raise ValueError("too many levels of brackets") from None
    except tomllib.TOMLDecodeError as error:
        place = re.search(r" \(at line (\d+), column (\d+)\)$", str(error))
        if place is None:  # it is at the end of the document
            raise ValueError("the file ends too early: a bracket or a quote is not closed") from None
        position = _find_lines(text)[int(place[1]) - 1] + int(place[2]) - 1
        raise _error_at(text, position, _explain_toml(text, position, str(error)[: place.start()])) from None


def _refuse_long_keys(text: str) -> None:
    """Raise ValueError for a dotted key with too many parts, for which tomllib needs quadratic time and memory."""
    dots = 0
    for match in re.finditer(rf"{_TOML_TEXTS}|[.,=\n]", text, flags=re.DOTALL):
        if match[0] in (",", "=", "\n"):
            dots = 0
        elif match[0] == "." and (dots := dots + 1) > MAX_NESTING:
            raise _error_at(text, match.start(), f"a key has more than {MAX_NESTING} dots: put text in quotes")


def build_object(pairs: Sequence[tuple[str, Any]], text: str) -> dict[str, Any]:
    """Build a dict as the `object_pairs_hook` for the JSON document `text`. Raises ValueError on a duplicate key."""
    built = dict(pairs)
    if len(built) != len(pairs):
        _raise_duplicate_key(text)
    return built


def explain_json(error: json.JSONDecodeError) -> ValueError:
    """Convert a JSON syntax error into a ValueError that gives the position, the cause and a fix."""
    text, position = error.doc, error.pos
    before, sign = text[:position].rstrip(), text[position : position + 1]
    if not text.strip():
        return ValueError("the file is empty")
    if before.endswith(",") and (sign in ("]", "}") or (sign.isdigit() and before == text[:position])):
        position = len(before) - 1  # point at the comma, not at what follows it
    return _error_at(text, position, _explain_json(text, position, error.msg))


def locate(text: str, position: int) -> str:
    """Format an offset into the text as a 1-based line and column."""
    lines = _find_lines(text)
    line = bisect(lines, position)
    return f"line {line}, column {position - lines[line - 1] + 1}"


def _explain_json(text: str, position: int, said: str) -> str:
    """Explain a JSON syntax error, based on the parser's message or the offending character."""
    rest = text[position:]
    if not rest.strip():
        return "the file ends too early: a bracket or a quote is not closed"
    if rest[0] == "," and rest[1:].lstrip()[:1] in ("]", "}"):
        return "a trailing comma: remove it"
    if re.match(r",\d", rest) and text[position - 1 : position].isdigit():
        return "a comma within a number: write a point"
    found = next((words for begin, words in _PARSER_MESSAGES if said.startswith(begin)), said)
    if said.startswith(("Unterminated", "Invalid")):
        return found
    word = next((one for one in _WORDS if rest.startswith(one)), None)
    return _CAUSES.get(rest[0], found) if word is None else f"{word}: write {_WORDS[word]}"


def _explain_toml(text: str, position: int, said: str) -> str:
    """Explain a TOML syntax error, based on the parser's message or the offending character."""
    sign, before = text[position : position + 1], text[:position]
    if said.startswith("Cannot overwrite"):
        return "this key is set twice: remove one"
    if sign == "," and before[-1:].isdigit():
        return "a comma within a number: write a point"
    if sign.isalpha() and re.search(r"[0-9] *$", before):
        return 'a number with a unit: write it in quotes, as in "0.05 ETH"'
    word = next((one for one in ("True", "False") if text.startswith(one, position)), None)
    if word is not None:
        return f"{word}: write {_WORDS[word]}"
    return said if sign in "'/#" else _CAUSES.get(sign, said)  # TOML has single quotes, and comments


def _normalize_spaces(text: str, texts: str) -> str:
    """Normalize unusual spaces and remove zero-width characters, except inside strings that match `texts`."""
    if text.isascii():
        return text
    parts = re.split(f"({texts})", text, flags=re.DOTALL)
    parts[::2] = (_WIDE.sub(" ", _INVISIBLE.sub("", between)) for between in parts[::2])
    return "".join(parts)


def _raise_duplicate_key(text: str) -> NoReturn:
    """Find the first duplicate key in a JSON document, and raise ValueError with its position."""
    open_objects: list[set[str]] = []
    for match in re.finditer(rf"({_JSON_STRING})(\s*:)?|[\[{{]|[\]}}]", text, flags=re.DOTALL):
        if match[0] in "[{":
            open_objects.append(set())
        elif match[0] in "]}":
            open_objects.pop()
        elif match[2]:
            name = json.loads(match[1])
            if name in open_objects[-1]:
                raise _error_at(text, match.start(), f"the key {name[:40]!r} appears twice: remove one")
            open_objects[-1].add(name)
    raise ValueError("a key appears twice in an object")


def _find_lines(text: str) -> list[int]:
    """Return the offset at which each line starts."""
    return [0, *(match.end() for match in re.finditer("\n", text))]


def _error_at(text: str, position: int, why: str) -> ValueError:
    return ValueError(f"{locate(text, position)}: {why}")
