"""Tests that the embedded store parses query options strictly, and rejects unknown forms."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import cast

import pytest
from aiohttp import web

from services.store.options import MAX_DIGITS, Options
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason


@dataclass
class Request:
    """Fake HTTP request with only a query string."""

    query: dict[str, str]


def read(**query: str) -> Options:
    return Options(cast(web.Request, Request(query)))


@pytest.mark.parametrize(("text", "number"), [("0", 0), ("7", 7), ("1" * MAX_DIGITS, int("1" * MAX_DIGITS))])
def test_digits_are_parsed_as_an_integer(text: str, number: int) -> None:
    assert read(offset=text).take_integer("offset", default=0) == number


@pytest.mark.parametrize("text", ["", "-1", "one", "\u0663", "\u00b2", "1" * (MAX_DIGITS + 1), "--0", "1.0"])
def test_integer_option_rejects_anything_but_digits(text: str) -> None:
    with pytest.raises(Invalid, match=r"^bad_argument:"):
        read(offset=text).take_integer("offset", default=0)


@pytest.mark.parametrize(("text", "flag"), [("True", True), ("1", True), ("f", False), ("0", False)])
def test_known_flag_values_are_parsed(text: str, flag: bool) -> None:
    assert read(pin=text).take_flag("pin", default=not flag) == flag


def test_missing_options_use_their_defaults() -> None:
    options = read(offline="true", encoding="json", timeout="5s")  # as every client sends them
    assert (options.take_flag("pin", default=True), options.take_integer("length", default=-1)) == (True, -1)
    assert options.take_choice("type", {"all": 1}, default="all") == 1
    options.require({"hash": "sha2-256"})
    options.require_false("trickle")
    options.refuse_others()


REFUSED: dict[str, Callable[[Options], object]] = {
    "no truth value": lambda options: options.take_flag("option", default=True),
    "no choice": lambda options: options.take_choice("option", {"all": 1}, default="all"),
    "another value than the only one": lambda options: options.require({"option": "sha2-256"}),
    "not supported": lambda options: options.require_false("option"),
    "unknown": lambda options: options.refuse_others(),
}


@pytest.mark.parametrize("take", REFUSED.values(), ids=REFUSED)
def test_unsupported_option_value_is_rejected_by_name(take: Callable[[Options], object]) -> None:
    with pytest.raises(Invalid, match="option") as caught:
        take(read(option="2" if take is REFUSED["no truth value"] else "true"))
    assert caught.value.reason is Reason.BAD_ARGUMENT
