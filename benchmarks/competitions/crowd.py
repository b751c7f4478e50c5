"""What a competition with many entrants costs: `python -m benchmarks.competitions.crowd [ENTRANTS]`

Each entrant has its own account and model, and runs the SDK's client against the real contracts on anvil. In a project
without a hidden test set, the same entrants would need one evaluation each.
"""

import asyncio
import sys
from collections import Counter
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import numpy as np

from devnet.parts.anvil import DEFAULT_CHAIN_ID, Anvil
from devnet.running.ledger import fetch_gas
from tests.kit.chain.competition import PRIZE_ARTEFACTS, PRIZE_TERMS, Contest, prepare_contest
from tests.kit.chain.market import DEV_KEYS, OWNER, build_parameters, make_sender, open_market
from tests.kit.scoring.artefacts import square_parameters
from zarathustra.chain.deployments.deploy import deploy
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.competition import Phase, Stage
from zarathustra.core.types import ProjectId
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.telemetry.log import configure_logging

ENTRANTS: Final = 1_000
DAY: Final = 86_400


async def run(entrants: int, folder: Path) -> None:
    keys = tuple(EcdsaSecretKey.from_int(0xE000 + number) for number in range(entrants))
    async with Anvil(log_file=folder / "anvil.log") as chain, HttpRpc([chain.url]) as rpc:
        deployer = make_sender(rpc, DEV_KEYS[OWNER])
        parameters = build_parameters(deployer.address, claim_time_s=3 * DAY, turn_time_s=DAY)
        market = open_market(rpc, await deploy(deployer, rpc, parameters, chain_id=DEFAULT_CHAIN_ID))
        await market.register_operators()
        async with prepare_contest(market, folder, keys) as prepared:
            contest = await replace(prepared, artefacts=PRIZE_ARTEFACTS).publish(PRIZE_TERMS)
            stages = await compete(contest, entrants)
            competition = await contest.fetch()
            project = await contest.reader.market.fetch_stored_project(ProjectId(contest.project_id))
        assert competition.phase is Phase.WON
        print(
            f"{entrants:,} entrants, {competition.claims} claims; operators evaluated {project.evaluated} of the models"
        )
        print(", ".join(f"{count} {stage.value}" for stage, count in Counter(stages).most_common()))
        for use in await fetch_gas(rpc, market.deployment):
            if use.function.startswith("Holdout."):
                print(f"{use.function:<18}{use.count:>6} × {use.minimum:>7,} to {use.maximum:>7,} gas")


async def compete(contest: Contest, entrants: int) -> list[Stage]:
    """Return each entrant's final stage. About half of the models beat the baseline, whose offset is 1."""
    for number, offset in enumerate(np.random.default_rng(0).uniform(0, 2, entrants)):
        await contest.register(number, square_parameters(noise=float(offset)))
    await contest.release()
    stages = await resume_all(contest, [Stage.REGISTERED] * entrants)
    await contest.end_claims()
    stages = await resume_all(contest, stages)
    await contest.verify()
    await contest.keep("settle")
    return await resume_all(contest, stages)


async def resume_all(contest: Contest, stages: list[Stage]) -> list[Stage]:
    """Run the client of each entrant that has not finished, and return everybody's new stage."""
    return [stage if stage.is_final else (await contest.resume(number)).stage for number, stage in enumerate(stages)]


if __name__ == "__main__":
    configure_logging("benchmark", level="WARNING")
    with TemporaryDirectory() as scratch:
        asyncio.run(run(int(sys.argv[1]) if sys.argv[1:] else ENTRANTS, Path(scratch)))
