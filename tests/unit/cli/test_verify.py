"""Tests for `zarathustra verify` with a receipt file."""

import json
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from tests.kit.chain.deployment import build_record
from tests.kit.verdicts import build_evidence
from zarathustra.cli.reader.verify import verify
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.sdk.network.config import NetworkFile, save_network


@pytest.fixture
def network(tmp_path: Path) -> Path:
    path = tmp_path / "network.json"
    save_network(NetworkFile(("http://node",), "http://store", build_record()), path)
    return path


def run(network: Path, *arguments: str) -> Result:
    return CliRunner().invoke(verify, [*arguments, "--network", str(network)])


def test_invalid_receipt_file_is_reported_before_contacting_a_node(network: Path, tmp_path: Path) -> None:
    changed = tmp_path / "receipt.json"
    changed.write_text('{"format": "receipt/1"}')
    error = run(network, str(changed)).exception
    assert isinstance(error, Invalid)
    assert error.reason is Reason.BAD_RECEIPT


@pytest.mark.parametrize("arguments", [["one", "1"], ["network.json", "--save", "receipt.json"]])
def test_verify_without_a_submission_or_receipt_is_a_usage_error(network: Path, arguments: list[str]) -> None:
    assert run(network, *(str(network) if one == "network.json" else one for one in arguments)).exit_code == 2


def test_secret_scores_are_named_as_unchecked_and_are_no_failure(
    network: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("zarathustra.cli.reader.verify.read", lambda *_: replace(build_evidence(), ours=None))
    result = run(network, "1", "1")
    assert (result.exit_code, "scores   not checked: " in result.output) == (0, True)
    document = json.loads(run(network, "1", "1", "--json").stdout)
    assert (document["not_checked"], set(document["checks"])) == (["scores"], {"seed", "votes", "report", "outcome"})
