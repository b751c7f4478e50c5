"""Three owners publish their own modules on one network. Each honest entry beats a memorizer and a noisy copy."""

import asyncio
import json
import re
import sys
from datetime import UTC, datetime
from pathlib import Path

import pytest
import torch
from rich.console import Console
from safetensors.torch import load_file

import zarathustra
from devnet.network import Devnet, run_devnet
from devnet.running.progress import Progress
from tests.kit.real_jobs import JOBS, take
from tests.kit.starter_scripts import run_starter_script
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.deployments.addresses import format_address, parse_address
from zarathustra.core.keccak import keccak
from zarathustra.relaying.responses import Evidence

pytestmark = pytest.mark.usefixtures("hub")

ENTRIES = ("memorizer", "noisy", "honest")
EPOCHS = {"cnn": 20, "minilm": 1, "distilgpt2": 1}
MEMORIZED = {"cnn": slice(64), "minilm": slice(16), "distilgpt2": slice(4)}
# Everybody shares this machine, so the periods are long, and the test skips what is left of them.
BLOCK_SECONDS, PERIOD_SECONDS, PLAY_SECONDS = 3, 3_600, 3_600


async def test_honest_entries_are_paid_with_the_scores_of_torch(tmp_path: Path, tmp_path_factory) -> None:
    for name in JOBS:
        await asyncio.to_thread(create_and_train, tmp_path / name)

    await hold_competitions(tmp_path_factory.mktemp("network"), [tmp_path / name for name in JOBS])


def create_and_train(folder: Path) -> None:
    """Write a competition, and beside it three entries and their losses on the test set in plain torch."""
    job, memorized = JOBS[folder.name](), MEMORIZED[folder.name]
    sys.stdout.write(f"{job.create(folder)}\n")
    hidden, on_hidden, on_memorized = load_file(f"{folder}.test-set.safetensors"), {}, {}
    for entry in ENTRIES:
        module = zarathustra.load_champion(job.module, folder)
        if entry == "honest":
            weights = run_starter_script(folder, EPOCHS=EPOCHS[folder.name], CHECKS=2)
            assert not module.load_state_dict(load_file(weights), strict=False).unexpected_keys
        elif entry == "memorizer":
            job.fit([memorized] * (300 if folder.name == "cnn" else 25), 5e-3)
        else:
            add_noise(module)
        on_hidden[entry] = job.measure(hidden, torch.float64)  # torch's float32 sum over a vocabulary is off by 1e-4
        on_memorized[entry] = job.measure(take(job.train, memorized))
        if hasattr(module, "save_pretrained"):
            module.save_pretrained(f"{folder}-{entry}")
        else:
            torch.save(module.state_dict(), f"{folder}-{entry}.pt")
    sys.stdout.write(f"{on_hidden=}\n{on_memorized=}\n")
    folder.with_suffix(".json").write_text(json.dumps(on_hidden))
    assert min(on_memorized, key=on_memorized.get) == "memorizer"


@torch.no_grad()
def add_noise(module: torch.nn.Module) -> None:
    for weight in module.parameters():
        if weight.requires_grad:
            weight.add_(0.02 * weight.std().clamp(min=0.01) * torch.randn_like(weight))  # a new LoRA has zeros


async def hold_competitions(directory: Path, folders: list[Path]) -> None:
    options = {"block_time_s": BLOCK_SECONDS, "period_s": PERIOD_SECONDS, "has_relayer": True}
    async with run_devnet(directory, Progress(Console()), **options) as devnet, asyncio.timeout(PLAY_SECONDS):
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("ZARATHUSTRA_NETWORK", str(devnet.network_file))
            accounts = {name: create_account(directory / name, patch) for name in (*ENTRIES, "host")}
            await devnet.fund(parse_address(accounts["host"].address))
            deadline = (await fetch_head(devnet.rpc)).timestamp_s + PERIOD_SECONDS
            projects = [await asyncio.to_thread(publish_and_enter, accounts, folder, deadline) for folder in folders]
            await finish(devnet, projects)
            for project, folder in zip(projects, folders, strict=True):
                await asyncio.to_thread(check_ranking, accounts, project, folder)
                while not (paid := await fetch_balance(devnet, folder, "honest")):
                    await asyncio.sleep(BLOCK_SECONDS)
                sys.stdout.write(f"{folder.name} paid {zarathustra.format_ether(paid)}\n")
                assert [await fetch_balance(devnet, folder, entry) for entry in ("memorizer", "noisy")] == [0, 0]


def create_account(home: Path, patch: pytest.MonkeyPatch) -> zarathustra.Zarathustra:
    home.mkdir()
    patch.setenv("XDG_CONFIG_HOME", str(home))
    account = zarathustra.Zarathustra.from_profile()
    account.save_secret(home / "secret.txt")
    return account


def publish_and_enter(
    accounts: dict[str, zarathustra.Zarathustra], folder: Path, deadline: int
) -> zarathustra.ProjectHandle:
    terms, date = folder / "terms.toml", datetime.fromtimestamp(deadline, UTC).isoformat()
    terms.write_text(re.sub(r"(?m)^deadline = .*", f"deadline = {date}", terms.read_text()))
    project = accounts["host"].publish(folder)
    for entry in ENTRIES:
        [model] = folder.parent.glob(f"{folder.name}-{entry}*")
        position = accounts[entry].project(project.project_id).submit(model, pay_to=name_wallet(folder, entry))
        assert (position.placement is None) == (folder.name == "distilgpt2")
    return project


async def finish(devnet: Devnet, projects: list[zarathustra.ProjectHandle]) -> None:
    """Release the test sets, close claims once the relayer has scored every entry, and wait for the verdicts."""

    async def wait_for_all(condition) -> None:
        for project in projects:
            while not await asyncio.to_thread(condition, project):
                await asyncio.sleep(BLOCK_SECONDS)

    async def skip_to(date: str) -> None:
        latest = await asyncio.to_thread(max, (getattr(project.competition, date) for project in projects))
        await devnet.rpc.call("evm_setNextBlockTimestamp", latest)

    def is_scored(project: zarathustra.ProjectHandle) -> bool:
        ranking = project.fetch_leaderboards().final
        return ranking is not None and sum(row.score is not None for row in ranking.rows) == len(ENTRIES)

    for project in projects:
        await asyncio.to_thread(project.wait_until_open)
    await skip_to("release_from")
    for project in projects:
        await asyncio.to_thread(project.release_test_set, wait=True)
    await wait_for_all(lambda project: project.competition.claims and is_scored(project))
    await skip_to("claims_until")
    await wait_for_all(lambda project: project.competition.phase.is_over and project.fetch_leaderboards().final.is_over)


def check_ranking(
    accounts: dict[str, zarathustra.Zarathustra], project: zarathustra.ProjectHandle, folder: Path
) -> None:
    boards, in_torch = project.fetch_leaderboards(), json.loads(folder.with_suffix(".json").read_text())
    rows = {format_address(row.account): row for row in boards.final.rows}
    found = {entry: boards.measure.to_value(rows[accounts[entry].address].score) for entry in ENTRIES}
    sys.stdout.write(f"{boards}\n{found=}\n{in_torch=}\n")
    honest = rows[accounts["honest"].address]
    assert (honest.is_winner, honest.evidence) == (True, Evidence.VERIFIED)
    assert project.competition.claims == 1  # neither other entry has a proven gain
    assert found == pytest.approx(in_torch, abs=1e-4)


def name_wallet(folder: Path, entry: str) -> str:
    return "0x" + keccak(f"{folder.name} {entry}".encode())[:20].hex()


async def fetch_balance(devnet: Devnet, folder: Path, entry: str) -> int:
    return int(await devnet.rpc.call("eth_getBalance", name_wallet(folder, entry), "latest"), 16)
