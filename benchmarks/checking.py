"""What `check` and `publish` cost on the guide's CartPole project: `python -m benchmarks.checking`

It trains and creates the project as docs/guides/environments.md does, and publishes it on a new anvil chain without
operators. Each row counts the rounds of the evaluator that ran in the sandbox, and the CPU seconds of this process and
its children, and compares both with one whole scoring in a new sandbox. It needs Stable-Baselines3.
"""

import asyncio
import os
import tempfile
from collections.abc import Awaitable
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import patch

from stable_baselines3 import PPO
from stable_baselines3.common.env_util import make_vec_env
from stable_baselines3.common.vec_env import VecNormalize

from devnet.parts.anvil import Anvil
from tests.kit.chain.accounts import open_account
from tests.kit.chain.market import ACCOUNTS, OWNER, deploy_record, open_market
from zarathustra import create_continuous
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.types import Seed
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.owner_code.runner import OwnerCode
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.publishing.checking import run_checks
from zarathustra.sdk.publishing.flow import publish_folder
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.telemetry.child_processes import read_cpu_seconds


async def measure(work: Awaitable[object]) -> tuple[int, float]:
    """Return the rounds and the CPU seconds that some work takes. Compiling the packages counts as a round."""
    rounds, run_round = 0, OwnerCode.run_round

    async def count_round(*arguments: Any, **options: Any) -> Any:
        nonlocal rounds
        rounds += 1
        return await run_round(*arguments, **options)

    before = read_cpu_seconds()
    with patch.object(OwnerCode, "run_round", count_round):
        await work
    return rounds, read_cpu_seconds() - before


async def score_once(folder: Path) -> None:
    project = load_project(folder)
    files, rounds = project.artefacts, project.terms.rounds
    job = ScoringJob(
        files.architecture, files.evaluator, files.parameters, rounds, Seed(bytes(32)), files.data, files.base
    )
    async with Scorer() as scorer:
        await scorer.score(job)


async def compare(folder: Path) -> None:
    async with Anvil(log_file=folder.with_name("anvil.log")) as chain, HttpRpc([chain.url]) as rpc:
        market = open_market(rpc, await deploy_record(rpc))
        await market.register_operators()
        await rpc.call("anvil_mine", hex(300), hex(12))
        owner = open_account(market, ACCOUNTS[OWNER])
        network = replace(owner.reader.network, formats=OPT_IN_FORMATS)
        owner = replace(owner, reader=replace(owner.reader, network=network))
        checking = run_checks(load_project(folder), network, connect=lambda _: nullcontext(owner.reader))
        costs = {
            "one scoring": await measure(score_once(folder)),
            "check": await measure(checking),
            "publish after it": await measure(publish_folder(owner, folder)),
        }
    unit_rounds, unit_seconds = costs["one scoring"]
    for name, (rounds, seconds) in costs.items():
        scorings = f"{rounds / unit_rounds:.1f} scorings by rounds, {seconds / unit_seconds:.1f} by CPU time"
        print(f"{name:<17} {rounds:>4} rounds {seconds:>6.1f} CPU s   {scorings}")


def main() -> None:
    with tempfile.TemporaryDirectory() as name:
        os.environ["XDG_CONFIG_HOME"] = name
        model = PPO("MlpPolicy", VecNormalize(make_vec_env("CartPole-v1", seed=0)), seed=0).learn(2048)
        create_continuous(Path(name, "pole"), model, env="CartPole-v1", goal=490, best=500)
        asyncio.run(compare(Path(name, "pole")))


if __name__ == "__main__":
    main()
