"""Tests that `project close` asks before it ends a project, and that a script is never asked."""

from functools import partial
from inspect import unwrap
from types import SimpleNamespace

import click
import pytest
from click.testing import CliRunner

from zarathustra.cli.owner import escrow


@pytest.mark.parametrize(
    ("is_terminal", "yes", "answer", "is_closed"),
    [(True, False, "\n", False), (True, False, "y\n", True), (True, True, "", True), (False, False, "", True)],
)
def test_terminal_user_must_agree_to_what_closing_ends(monkeypatch, is_terminal, yes, answer, is_closed):
    sent = []
    monkeypatch.setattr(escrow, "sys", SimpleNamespace(stdin=SimpleNamespace(isatty=lambda: is_terminal)))
    monkeypatch.setattr(escrow, "read", lambda *_: "Its entries will never be graded.")
    monkeypatch.setattr(escrow, "send_call", lambda *call, **_: sent.append(call))
    monkeypatch.setattr(escrow, "keep_champion", lambda *_: None)
    close = partial(unwrap(escrow.close.callback), 1, yes, network=None, as_json=False)
    result = CliRunner().invoke(click.Command("close", callback=close), input=answer)
    assert result.stderr.startswith("Its entries will never be graded.")
    assert (bool(sent), result.exit_code) == (is_closed, 0 if is_closed else 1)
