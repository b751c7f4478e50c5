"""Tests that config files load in any unambiguous encoding, and that errors give their position."""

import pytest

from zarathustra.core.config_files import decode_text, parse_json, parse_toml

TEXT = '{"title": "Größe"}\n'


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"])
def test_notepad_and_powershell_encodings_are_decoded(encoding: str) -> None:
    assert decode_text(TEXT.encode(encoding)) == TEXT


def test_legacy_line_endings_separate_lines() -> None:
    assert decode_text(b"a\rb\r\nc") == "a\nb\r\nc"


def test_legacy_code_page_is_rejected_with_the_line() -> None:
    with pytest.raises(ValueError, match=r"line 2 is not valid UTF-8: save the file as UTF-8"):
        decode_text("a\nGrö".encode("cp1252"))


def test_invisible_spaces_count_as_whitespace_only_outside_strings() -> None:
    assert parse_json('\u200b{"a\u00a0b":\u00a0"\u200b"}') == {"a\u00a0b": "\u200b"}
    assert parse_toml("a\u00a0=\u00a0\"x\u00a0y\"\u200b # \u00a0\nb = '\u00a0'") == {"a": "x\u00a0y", "b": "\u00a0"}


@pytest.mark.parametrize(
    "text, place, why",
    [
        ('{"a": 1,\n}', "line 1, column 8", "remove it"),
        ("[1,\n 2,]", "line 2, column 3", "remove it"),
        ('{"a": 0,5}', "line 1, column 8", "write a point"),
        ('{\n // mine\n "a": 1}', "line 2, column 2", "JSON has none"),
        ("{'a': 1}", "line 1, column 2", "double quotes"),
        ("{“a”: 1}", "line 1, column 2", 'plain "'),
        ('{"a": True}', "line 1, column 7", "write true"),
        ('{"a": 1\n "b": 2}', "line 2, column 2", "comma"),
        ('{"a": "x\ny"}', "line 1, column 9", "line break"),
        ('{"a": [1', "line 1, column 9", "ends too early"),
        ('{"b": {"a": 1}, "a": 1,\n "a": 2}', "line 2, column 2", "'a' appears twice"),
        ("<<<<<<< HEAD\n{}", "line 1, column 1", "merge"),
    ],
)
def test_invalid_json_is_rejected_with_position_and_cause(text: str, place: str, why: str) -> None:
    with pytest.raises(ValueError, match=place) as caught:
        parse_json(text)
    assert why in str(caught.value)


@pytest.mark.parametrize(
    "text, place, why",
    [
        ("a = 1\nb = 0,5", "line 2, column 6", "write a point"),
        ("a = 5 ETH", "line 1, column 7", "in quotes"),
        ("a = “x”", "line 1, column 5", 'plain "'),
        ("a = True", "line 1, column 5", "write true"),
        ("a = 1\na = 2", "line 2", "remove one"),
        ("a = [1,", "ends too early", ""),
    ],
)
def test_invalid_toml_is_rejected_with_position_and_cause(text: str, place: str, why: str) -> None:
    with pytest.raises(ValueError, match=place) as caught:
        parse_toml(text)
    assert why in str(caught.value)


def test_excessive_nesting_is_rejected() -> None:
    with pytest.raises(ValueError, match="levels of brackets"):
        parse_json("[" * 100_000)
    with pytest.raises(ValueError, match="brackets"):
        parse_toml("a = " + "[" * 100_000)
