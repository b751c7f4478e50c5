"""Tests for the string form of errors, including the escaping of terminal control codes."""

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason


def test_terminal_control_codes_from_a_node_are_escaped() -> None:
    error = Retry(Reason.RPC_ERROR, "no\x1b[2J²\nzarathustra: paid", host="\u202egro.elpmaxe")
    assert str(error) == r"rpc_error: no\x1b[2J²\nzarathustra: paid (host=\u202egro.elpmaxe)"


def test_error_without_details_ends_with_its_message() -> None:
    assert str(Retry(Reason.RPC_ERROR, "ask node")) == "rpc_error: ask node"
