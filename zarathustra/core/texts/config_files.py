"""Texts that people write by hand, as their editors save them: JSON, TOML and plain text.

What has one meaning is read: a mark at the beginning, UTF-16, old line ends, and blanks between values that a web page
or a word processor made unbreakable or invisible. Everything else is refused with its line and column, its cause and
what to do. The content is never shown: it may be a secret.

What strangers publish is read by `formats.strict_json`, which takes none of this.
"""

import json
import re
import tomllib
from bisect import bisect
from collections.abc import Callable, Sequence
from types import MappingProxyType
from typing import Any, Final, NoReturn

MAX_NESTING: Final = 32  # levels of brackets; valid files have five

# A text without an end reaches to the file's: a search that began anew at each quote in it would take hours.
_JSON_TEXTS: Final = r'"(?:[^"\\]|\\.)*+"?'
_STRING_OR_BRACKET: Final = re.compile(rf"{_JSON_TEXTS}|[\[{{]|[\]}}]", re.DOTALL)
_STEPS: Final = {"[": 1, "{": 1, "]": -1, "}": -1}
_TOML_TEXTS: Final = r'""".*?(?:"""|\Z)|\'\'\'.*?(?:\'\'\'|\Z)|"(?:[^"\\\n]|\\.)*+"?|\'[^\'\n]*+\'?|#[^\n]*'
_WIDE_BLANKS: Final = "\u00a0\u1680\u2000-\u200a\u202f\u205f\u3000"  # no-break, thin, ideographic …
_NO_BLANKS: Final = "\u00ad\u200b-\u200f\u2060\ufeff"  # soft hyphen, of no width, marks of direction or of a file
_INVISIBLE: Final = re.compile(f"[{_NO_BLANKS}]")
_WIDE: Final = re.compile(f"[{_WIDE_BLANKS}]")
_LONE_RETURN: Final = re.compile(r"\r(?!\n)")
_QUOTES: Final = MappingProxyType({'"': '"', "'": "'", "“": "”", "‘": "’"})  # opening and closing

# What stands where a parser stopped, and what to do about it.
_CAUSES: Final = MappingProxyType(
    {
        "'": "a single quote: JSON's texts stand in double quotes",
        "/": "a comment: JSON has none, so remove it",
        "#": "a comment: JSON has none, so remove it",
        **dict.fromkeys("“”„‟«»″", 'a curly quote: write a plain "'),
        **dict.fromkeys("‘’‚‛‹›′´", 'a curly or slanted quote: write a plain "'),
        "`": "a mark of Markdown: remove the lines that begin with ```",
        "<": "the mark of a merge or of a web page: the file holds something else than values",
        **dict.fromkeys("−–—", "a dash: write a plain -"),
        **dict.fromkeys("，،", "a comma of another script: write a plain ,"),
        **dict.fromkeys("：", "a colon of another script: write a plain :"),
        ";": "a semicolon: write a comma",
    }
)
_WORDS: Final = MappingProxyType({"True": "true", "False": "false", "None": "null", "undefined": "null"})
# What Python's parsers say, and what a person can do.
_PARSERS_WORDS: Final = (
    ("Expecting property name", "wanted a name in double quotes"),
    ("Expecting ',' delimiter", "a comma or a closing bracket is missing before this"),
    ("Expecting ':' delimiter", "a colon is missing before this"),
    ("Expecting value", "wanted a value: a text in double quotes, a number, true, false, null, a list or an object"),
    ("Unexpected UTF-8 BOM", "a mark that nobody sees (BOM): save the file as UTF-8 without it"),
    ("Extra data", "something stands behind the last bracket: remove it"),
    ("Unterminated string", "this text has no closing quote"),
    ("Invalid control character", r"a line break or a tab within a text: write \n or \t"),
    ("Invalid \\", r"a backslash begins no such sign: write \\ for a plain one"),
)


def decode_text(raw: bytes) -> str:
    """Decode a file that a person wrote. Raises ValueError with the place of what is not UTF-8, or UTF-16 with a mark.

    Line ends stay as they are, but for those of old Macs, which other readers take for no line ends.
    """
    encoding = json.detect_encoding(raw)
    try:
        text = raw.decode(encoding)
    except UnicodeDecodeError as error:
        before = raw[: error.start].decode(encoding, errors="replace")
        why = f"byte 0x{raw[error.start]:02x} is no {encoding.upper()}: save the file again as UTF-8"
        raise _refuse(before + "?", len(before), why) from None
    return _LONE_RETURN.sub("\n", text)


class FileSecret(str):
    """A secret that was read from a file, where spaces around it may or may not be part of it."""

    __slots__ = ()


def decode_secret(raw: bytes) -> FileSecret:
    """Decode a file that holds a secret, and drop its line ends. Spaces stay: they may be part of a password.

    A file with nothing but whitespace is empty. Errors never quote the content.
    """
    text = raw.decode(json.detect_encoding(raw))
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
    """Return a JSON text without what nobody sees between its values."""
    return _tidy(text, _JSON_TEXTS)


def parse_json(text: str) -> Any:
    """Parse a JSON document. Raises ValueError that names the line, also of a name that comes twice in an object."""
    text = tidy_json(text)
    if is_nested_too_deep(text):
        raise ValueError(f"more than {MAX_NESTING} levels of brackets")
    try:
        return json.loads(text, object_pairs_hook=lambda pairs: build_object(pairs, text))
    except json.JSONDecodeError as error:
        raise explain_json(error) from None


def is_nested_too_deep(text: str) -> bool:
    """Return whether brackets outside strings nest deeper than MAX_NESTING. Ask before a parser runs.

    It recurses in C. The depth at which Python refuses, or the process crashes, depends on the platform and on
    libraries that raise the limit of recursion (py_ecc does).
    """
    depth = 0
    for match in _STRING_OR_BRACKET.finditer(text):
        depth += _STEPS.get(match.group(), 0)
        if depth > MAX_NESTING:
            return True
    return False


def parse_toml(text: str, *, parse_float: Callable[[str], Any] = float) -> dict[str, Any]:
    """Parse a TOML document. Raises ValueError that names the line."""
    text = _tidy(text, _TOML_TEXTS).replace("\r\n", "\n") + "\n"  # the parser names no line at the end of a document
    try:
        return tomllib.loads(text, parse_float=parse_float)
    except RecursionError:
        raise ValueError("too many levels of brackets") from None
    except tomllib.TOMLDecodeError as error:
        place = re.search(r" \(at line (\d+), column (\d+)\)$", str(error))
        if place is None:  # it is at the end of the document
            raise ValueError("the file ends too early: a bracket or a quote is not closed") from None
        position = _find_lines(text)[int(place[1]) - 1] + int(place[2]) - 1
        raise _refuse(text, position, _explain_toml(text, position, str(error)[: place.start()])) from None


def build_object(pairs: Sequence[tuple[str, Any]], text: str) -> dict[str, Any]:
    """Return an object of the JSON document `text`, for its parser. Raises ValueError if a name comes twice."""
    built = dict(pairs)
    if len(built) != len(pairs):
        _refuse_duplicate(text)
    return built


def explain_json(error: json.JSONDecodeError) -> ValueError:
    """Return an error that says where a JSON text stops to be one, why, and what to do."""
    text, position = error.doc, error.pos
    before, sign = text[:position].rstrip(), text[position : position + 1]
    if not text.strip():
        return ValueError("the file is empty")
    if before.endswith(",") and (sign in ("]", "}") or (sign.isdigit() and before == text[:position])):
        position = len(before) - 1  # the comma is wrong, not what follows
    return _refuse(text, position, _explain_json(text, position, error.msg))


def locate(text: str, position: int) -> str:
    """Return a place as people count: from 1 on."""
    lines = _find_lines(text)
    line = bisect(lines, position)
    return f"line {line}, column {position - lines[line - 1] + 1}"


def _explain_json(text: str, position: int, said: str) -> str:
    """Return why Python's parser stopped: by what it said, or by the sign that stands there."""
    rest = text[position:]
    if not rest.strip():
        return "the file ends too early: a bracket or a quote is not closed"
    if rest[0] == "," and rest[1:].lstrip()[:1] in ("]", "}"):
        return "a comma without a value behind it: remove it"
    if re.match(r",\d", rest) and text[position - 1 : position].isdigit():
        return "a comma within a number: write a point"
    found = next((words for begin, words in _PARSERS_WORDS if said.startswith(begin)), said)
    if said.startswith(("Unterminated", "Invalid")):
        return found
    word = next((one for one in _WORDS if rest.startswith(one)), None)
    return _CAUSES.get(rest[0], found) if word is None else f"{word}: write {_WORDS[word]}"


def _explain_toml(text: str, position: int, said: str) -> str:
    """Return why Python's parser stopped: by what it said, or by the sign that stands there."""
    sign, before = text[position : position + 1], text[:position]
    if said.startswith("Cannot overwrite"):
        return "this name has a value already: remove one"
    if sign == "," and before[-1:].isdigit():
        return "a comma within a number: write a point"
    if sign.isalpha() and re.search(r"[0-9] *$", before):
        return 'a number with a unit: write it in quotes, as in "0.05 ETH"'
    word = next((one for one in ("True", "False") if text.startswith(one, position)), None)
    if word is not None:
        return f"{word}: write {_WORDS[word]}"
    return said if sign in "'/#" else _CAUSES.get(sign, said)  # TOML has single quotes, and comments


def _tidy(text: str, texts: str) -> str:
    """Return a document in which blanks outside of its texts are plain, and what has no width is gone."""
    if text.isascii():
        return text
    parts = re.split(f"({texts})", text, flags=re.DOTALL)
    parts[::2] = (_WIDE.sub(" ", _INVISIBLE.sub("", between)) for between in parts[::2])
    return "".join(parts)


def _refuse_duplicate(text: str) -> NoReturn:
    """Raise ValueError with the place of a name that its object has already."""
    open_objects: list[set[str]] = []
    for match in re.finditer(rf"({_JSON_TEXTS})(\s*:)?|[\[{{]|[\]}}]", text, flags=re.DOTALL):
        if match[0] in "[{":
            open_objects.append(set())
        elif match[0] in "]}":
            open_objects.pop()
        elif match[2]:
            name = json.loads(match[1])
            if name in open_objects[-1]:
                raise _refuse(text, match.start(), f"the name {name[:40]!r} comes twice: remove one")
            open_objects[-1].add(name)
    raise ValueError("a name comes twice in an object")


def _find_lines(text: str) -> list[int]:
    """Return where each line begins."""
    return [0, *(match.end() for match in re.finditer("\n", text))]


def _refuse(text: str, position: int, why: str) -> ValueError:
    return ValueError(f"{locate(text, position)}: {why}")
