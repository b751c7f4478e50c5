"""Tests for the string form of errors, including the escaping of terminal control codes."""

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason


def test_str__node_answers_what_a_terminal_obeys__is_shown_as_codes() -> None:
    error = Retry(Reason.RPC_ERROR, "no\x1b[2J²\nzarathustra: paid", host="\u202egro.elpmaxe")
    assert str(error) == r"rpc_error: no\x1b[2J²\nzarathustra: paid (host=\u202egro.elpmaxe)"


def test_str__without_details__ends_with_the_message() -> None:
    assert str(Retry(Reason.RPC_ERROR, "ask node")) == "rpc_error: ask node"
