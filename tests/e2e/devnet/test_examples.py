"""End-to-end tests of the examples. Each is published and trained by its script, and must become the champion.

`tests/unit/examples` has the quick checks.
"""

import asyncio
import shutil
import sys
from dataclasses import replace
from pathlib import Path

import pytest
from rich.console import Console

from devnet.accounts import open_account
from devnet.demo import submit
from devnet.network import Devnet, run_devnet
from devnet.running.progress import Progress
from tests.kit.paths import ROOT
from tests.kit.publishing import publish_project
from zarathustra.core.outcomes import Outcome
from zarathustra.sdk.accounts.credits import withdraw_credit
from zarathustra.sdk.network.polling import wait_for_outcome, wait_for_project_open
from zarathustra.sdk.projects.folder import ARCHITECTURE, load_artefacts, load_terms
from zarathustra.sdk.submissions.winner_key import KeyPublisher
from zarathustra.sdk.training.starter_kit import pull_project

# The input of each training script: the architecture file, or the whole project folder.
EXAMPLES = {
    **dict.fromkeys(("tabular", "heating"), ARCHITECTURE),
    **dict.fromkeys(("adapter", "digits", "language"), "."),
}
PLAY_SECONDS = 900.0
ATTEMPT_BLOCKS = 200  # one-second blocks; generous because all operators share this machine


@pytest.mark.slow
async def test_models_trained_by_the_example_scripts_become_champions(tmp_path: Path) -> None:
    await assert_become_champions(EXAMPLES, tmp_path)


@pytest.mark.slow
async def test_pulled_script_wins_the_examples_that_are_made_from_a_module(tmp_path: Path) -> None:
    async with run_devnet(tmp_path, Progress(Console())) as devnet:
        for name in ("burgers", "decoder", "pendulum"):
            folder, pulled = tmp_path / name, tmp_path / f"pulled-{name}"
            await run_script(ROOT / "examples" / name / "create.py", folder)
            async with asyncio.timeout(PLAY_SECONDS), open_account(devnet) as contributor:
                project_id, terms = await publish(devnet, folder)
                await pull_project(contributor.reader, project_id, pulled)
                await run_script(pulled / "train.py")
                assert await enter(devnet, project_id, terms, pulled / "model.safetensors") is Outcome.IMPROVED, name


async def assert_become_champions(examples: dict[str, str], tmp_path: Path) -> None:
    async with run_devnet(tmp_path, Progress(Console())) as devnet:
        for name, source in examples.items():
            folder = shutil.copytree(ROOT / "examples" / name, tmp_path / "examples" / name)
            for writer in folder.glob("write_*.py"):  # these generate files that are not committed
                await run_script(writer, folder)
            async with asyncio.timeout(PLAY_SECONDS):
                outcome = await play(devnet, folder, folder / source, tmp_path / f"{name}.safetensors")
            assert outcome is Outcome.IMPROVED, name


async def play(devnet: Devnet, folder: Path, source: Path, parameters: Path) -> Outcome:
    """Publish an example, train on `source`, and submit."""
    project_id, terms = await publish(devnet, folder)
    await run_script(folder / "train.py", source, parameters)
    return await enter(devnet, project_id, terms, parameters)


async def publish(devnet: Devnet, folder: Path, attempt_blocks: int = ATTEMPT_BLOCKS):
    async with open_account(devnet) as owner:
        terms = load_terms(folder, await owner.reader.market.fetch_limits())
        project_id = await publish_project(owner, load_artefacts(folder), replace(terms, attempt_blocks=attempt_blocks))
        await wait_for_project_open(owner.reader, project_id)
    return project_id, terms


async def enter(devnet: Devnet, project_id, terms, parameters: Path) -> Outcome:
    """Submit a model, check that a winner is paid, and return the outcome."""
    async with open_account(devnet) as contributor:
        index = await submit(contributor, project_id, parameters)
        outcome = (await wait_for_outcome(contributor.reader, project_id, index)).outcome
        if outcome is Outcome.IMPROVED:
            await KeyPublisher(contributor, project_id, index, key=None).wait()
            assert await withdraw_credit(contributor, terms.token, contributor.address) > terms.bond
        return outcome


async def run_script(*command: Path | str) -> None:
    """Run a script of an example with its arguments."""
    running = await asyncio.create_subprocess_exec(sys.executable, *map(str, command))
    assert await running.wait() == 0
