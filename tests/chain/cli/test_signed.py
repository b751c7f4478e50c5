"""CLI tests of submissions that one account signs and another sends, of disputes, and of project metadata."""

from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
import pytest_asyncio

from devnet.parts.anvil import Anvil
from tests.kit.chain.accounts import TERMS
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, IMPROVED, OWNER, TestMarket
from tests.kit.chain.releases import on_unsealed_contracts
from tests.kit.chain.winner_keys import certify_and_publish
from tests.kit.command_line import fill_folder, run_command
from zarathustra.chain.contracts import COIN
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.stored import RewardStatus
from zarathustra.core.errors import Retry
from zarathustra.core.types import Address, ProjectId, SubmissionIndex
from zarathustra.sdk.network.client import open_reader
from zarathustra.sdk.network.config import load_network
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

PROJECT, FIRST = ProjectId(1), SubmissionIndex(1)
AUTHOR, PAYER = EcdsaSecretKey.from_int(0xA17403), ACCOUNTS[CONTRIBUTOR]  # the author has no ETH


@dataclass(frozen=True)
class Shell:
    """A folder with the keys of author and payer, on a network with an open project."""

    market: TestMarket
    folder: Path

    async def run(self, account: str, *arguments: str, status: int = 0) -> str:
        """Run a command as an account; return what it prints."""
        out, err = await run_command(self.folder, account, *arguments, status=status)
        return out or err


@pytest_asyncio.fixture
async def shell(anvil: Anvil, market: TestMarket, tmp_path: Path) -> AsyncIterator[Shell]:
    accounts = {"author": AUTHOR, "payer": PAYER, "owner": ACCOUNTS[OWNER]}
    async with fill_folder(market, anvil.url, tmp_path, accounts, replace(TERMS, dispute_blocks=30)):
        yield Shell(market, tmp_path)


async def test_sealed_entry_is_paid_and_offered_by_another_account(shell: Shell) -> None:
    payer = format_address(compute_address(PAYER))
    signing = "submission", "sign-entry", "1", "model.safetensors", payer, "entry", "--force", "--min-reward", "1 ETH"
    await shell.run("author", *signing)
    assert (shell.folder / "model.safetensors").read_bytes()[-64:] not in (shell.folder / "entry").read_bytes()
    assert "submission 1 of project 1" in await shell.run("payer", "submission", "pay-entry", "entry")
    await certify_and_publish(shell.market, load_network(shell.folder / "network.json"), IMPROVED)
    reward = await shell.market.reader.fetch_withheld(PROJECT, FIRST)
    assert (reward.status, reward.reward) == (RewardStatus.WITHHELD, TERMS.max_reward)


@on_unsealed_contracts
async def test_signed_submission_is_paid_and_revealed_by_another_account(shell: Shell) -> None:
    payer, author = (format_address(compute_address(key)) for key in (PAYER, AUTHOR))
    signing = "submission", "sign-entry", "1", "model.safetensors", payer, "entry.json", "--force"
    assert "[unsealed-model]" in await shell.run("author", *signing, status=1)
    await shell.run("author", *signing, "--accept", "unsealed-model")
    assert "has not paid the bond yet" in await shell.run("author", "submission", "resume")
    assert "submission 1 of project 1" in await shell.run("payer", "submission", "pay-entry", "entry.json")
    assert "bad_ticket" in await shell.run("author", "submission", "pay-entry", "entry.json", status=1)

    assert "bad_ticket" in await shell.run("payer", "submission", "sign-reveal", "1", "1", "reveal.json", status=1)
    assert not (shell.folder / "reveal.json").exists()
    await shell.run("author", "submission", "sign-reveal", "1", "1", "reveal.json")
    model = (shell.folder / "model.safetensors").read_bytes()
    async with open_reader(load_network(shell.folder / "network.json")) as outside:
        with pytest.raises(Retry):  # so far, the model is only in the reveal file
            await outside.artefacts.fetch(compute_cid(model), max_bytes=len(model))
        assert (await shell.run("payer", "submission", "send-reveal", "reveal.json")).startswith("revealed")
        assert await outside.artefacts.fetch(compute_cid(model), max_bytes=len(model)) == model
    await shell.market.certify(IMPROVED)

    reader = shell.market.reader
    assert (await reader.fetch_withheld(PROJECT, FIRST)).reward == TERMS.max_reward
    assert (await reader.fetch_submission(PROJECT, FIRST)).contributor == Address(bytes.fromhex(author[2:]))
    assert await reader.fetch_credit(Address(bytes.fromhex(payer[2:])), COIN) == TERMS.bond

    assert "disputed" in await shell.run("payer", "submission", "dispute", "1", "1")
    assert (await reader.fetch_withheld(PROJECT, FIRST)).status is RewardStatus.DISPUTED
    assert "not_disputable" in await shell.run("payer", "submission", "dispute", "1", "1", status=1)


async def test_open_project_accepts_a_sponsor_and_metadata_but_not_a_gate(shell: Shell) -> None:
    payer, center = map(format_address, (compute_address(PAYER), shell.market.deployment.attestation_center))
    await shell.run("owner", "project", "sponsor", "1", payer, "9")
    (shell.folder / "metadata.json").write_text('{"format": "metadata/1", "title": "cubes"}')
    await shell.run("owner", "project", "set-metadata", "1", "metadata.json")
    assert "cubes" in await shell.run("owner", "project", "show", "1")
    assert "GateFixed" in await shell.run("owner", "project", "gate", "1", center, status=1)
    assert "bad_terms" in await shell.run("owner", "project", "gate", "1", "0x" + "11" * 20, status=1)
