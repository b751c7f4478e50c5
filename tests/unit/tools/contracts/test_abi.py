"""Tests that the committed ABI's source fingerprint changes only with edits that can affect the bytecode."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tools.contracts.solidity import CONTRACTS
from tools.paths import ROOT

SOURCE = "contracts/src/libraries/tasks/Quorum.sol"
COPIED = (
    "contracts/src",
    "contracts/devtokens",
    "contracts/probes",
    "contracts/tools",
    "zarathustra/chain/abi",
    "devnet/abi",
)


@pytest.fixture
def copy(tmp_path: Path) -> Path:
    for folder in COPIED:
        shutil.copytree(ROOT / folder, tmp_path / folder)
    for name in ("abi.sha256", "foundry.toml", "package-lock.json"):
        shutil.copy(CONTRACTS / name, tmp_path / "contracts" / name)
    return tmp_path


@pytest.mark.parametrize(
    ("file", "old", "new", "status"),
    [
        (SOURCE, "library Quorum", "/* as in\n core */ library Quorum // of stake\n", 0),
        (SOURCE, "library Quorum", "library Quorums", 1),
        ("contracts/foundry.toml", "optimizer_runs = 200", "optimizer_runs = 201", 1),
        ("contracts/foundry.toml", "runs = 100", "runs = 101", 0),
        ("zarathustra/chain/abi/AvsLogic.json", '"0x60', '"0x61', 1),
    ],
)
def test_exported_abi_is_stale_only_after_a_change_that_affects_the_bytecode(
    copy: Path, file: str, old: str, new: str, status: int
) -> None:
    text = (copy / file).read_text()
    assert old in text
    (copy / file).write_text(text.replace(old, new, 1))
    command = (sys.executable, str(copy / "contracts/tools/export_abi.py"), "--sealed")
    done = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603  our own program
    assert (done.returncode, "stale" in done.stderr) == (status, bool(status))
