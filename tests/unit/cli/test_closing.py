"""Tests of when `project close` asks for confirmation, and when it warns that it has not saved the champion."""

from functools import partial
from inspect import unwrap
from types import SimpleNamespace
from unittest.mock import Mock

import click
import pytest
from click.testing import CliRunner

from zarathustra.cli.owner import escrow
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.sdk.inference.loading import NoModel


@pytest.mark.parametrize(
    ("ends_entries", "is_terminal", "yes", "answer", "is_closed"),
    [
        (True, True, False, "\n", False),
        (True, True, False, "y\n", True),
        (True, True, True, "", True),
        (True, False, False, "", True),
        (False, True, False, "", True),
    ],
)
def test_terminal_user_must_agree_to_what_closing_ends(monkeypatch, ends_entries, is_terminal, yes, answer, is_closed):
    sent = []
    results = {escrow.describe_closing: "Its entries will never be graded.", escrow.would_end_entries: ends_entries}
    monkeypatch.setattr(escrow, "sys", SimpleNamespace(stdin=SimpleNamespace(isatty=lambda: is_terminal)))
    monkeypatch.setattr(escrow, "read", lambda _network, work: results[work.func])
    monkeypatch.setattr(escrow, "send_call", lambda *call, **_: sent.append(call))
    monkeypatch.setattr(escrow, "keep_champion", lambda *_: None)
    close = partial(unwrap(escrow.close.callback), 1, yes, network=None, as_json=False)
    result = CliRunner().invoke(click.Command("close", callback=close), input=answer)
    assert result.stderr.startswith("Its entries will never be graded.")
    assert (bool(sent), result.exit_code) == (is_closed, 0 if is_closed else 1)


@pytest.mark.parametrize(("error", "warns"), [(NoModel, False), (Invalid, True)])
def test_unsaved_champion_gets_a_warning_only_if_it_is_a_model(monkeypatch, capsys, error, warns):
    monkeypatch.setattr(escrow, "read", Mock(side_effect=error(Reason.BAD_SETTING, "")))
    escrow.keep_champion(None, 1)
    assert ("cannot save a copy of the champion" in capsys.readouterr().err) == warns
