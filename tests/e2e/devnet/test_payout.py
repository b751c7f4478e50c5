"""The shortest end-to-end test, which `make test` runs: one submission is paid through real Kafka and a chain."""

import asyncio
from dataclasses import replace
from pathlib import Path

from rich.console import Console

from devnet.accounts import open_account
from devnet.demo import IMPROVED, TERMS, submit, wait_for_release
from devnet.network import Devnet, build_specs, run_devnet
from devnet.running.processes import ProcessSpec
from devnet.running.progress import Progress
from tests.kit.publishing import publish_project
from tests.kit.simnet.projects import ARTEFACTS, BEST_PARAMETERS
from zarathustra.core.outcomes import Outcome
from zarathustra.sdk.network.polling import wait_for_outcome, wait_for_project_open
from zarathustra.sdk.submissions.contributor import withdraw

RUN_SECONDS = 450.0


async def test_better_model_is_paid(tmp_path: Path) -> None:
    (model := tmp_path / "model.safetensors").write_bytes(BEST_PARAMETERS)
    (folder := tmp_path / "network").mkdir()
    async with (
        run_devnet(folder, Progress(Console()), choose_specs=choose_specs) as devnet,
        open_account(devnet) as owner,
        open_account(devnet) as contributor,
        asyncio.timeout(RUN_SECONDS),
    ):
        project_id = await publish_project(owner, ARTEFACTS, replace(TERMS, rounds=16, attempt_blocks=60))
        await wait_for_project_open(owner.reader, project_id)
        await submit(contributor, project_id, model)
        assert (await wait_for_outcome(owner.reader, project_id, IMPROVED)).outcome is Outcome.IMPROVED
        await wait_for_release(owner.reader, project_id, IMPROVED)
        assert await withdraw(contributor) == TERMS.bond + TERMS.max_reward


def choose_specs(devnet: Devnet) -> list[ProcessSpec]:
    return [spec for spec in build_specs(devnet) if spec.name not in ("notifier", "portal")]
