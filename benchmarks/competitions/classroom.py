"""A class that submits just before the deadline: `python -m benchmarks.competitions.classroom [STUDENTS]`

Invited students behind one IP address run the SDK's `submit` at random times in the ten minutes before the relayer
closes. The relayer has its default limits, and anvil mines a block every twelve seconds. For comparison, one student
submits alone beforehand. Clients and relayer share this process.
"""

import asyncio
import os
import random
import statistics
import sys
import time
from collections import Counter
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from benchmarks.competitions.relayed import print_gas
from devnet.parts.anvil import Anvil
from services.relayer.settings import Settings
from tests.kit.chain.competition import GOOD, PRIZE_TERMS, Contest, prepare_contest
from tests.kit.chain.market import ACCOUNTS, OWNER, deploy_market
from tests.kit.entrants import Entrants
from tests.kit.relayer import BOARD_ARTEFACTS, LABELS, RunningRelayer, add_release_key, run_relayer
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.errors import ZarathustraError
from zarathustra.core.types import ProjectId
from zarathustra.sdk.competitions.host.invitations import invite
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.telemetry.log import configure_logging

STUDENTS: Final = 200
BLOCK_SECONDS: Final = 12
RUSH_SECONDS: Final = 600
PROJECT: Final = ProjectId(1)
WALLET: Final = b"\x77" * 20


async def run(students: int, folder: Path) -> None:
    defaults = {name: getattr(Settings, name) for name in ("batch_seconds", "poll_seconds", "requests_per_minute")}
    keys = tuple(EcdsaSecretKey.from_int(0xF000 + number) for number in range(students + 1))
    async with Anvil(log_file=folder / "anvil.log") as chain, HttpRpc([chain.url]) as rpc:
        market = await deploy_market(rpc)
        await market.register_operators()
        async with prepare_contest(market, folder, ()) as prepared:
            draft = add_release_key(replace(prepared, artefacts=BOARD_ARTEFACTS, keys=(*keys, ACCOUNTS[OWNER])))
            contest = await draft.publish(replace(PRIZE_TERMS, invited_entries=1))
            await rpc.call("evm_setIntervalMining", BLOCK_SECONDS)
            async with run_relayer(contest, in_background=True, **defaults) as running:
                await running.client.put_labels(PROJECT, LABELS)
                await rush(contest, running, students)
        await print_gas(rpc, students + 1)


async def rush(contest: Contest, running: RunningRelayer, students: int) -> None:
    entrants, seconds = Entrants(contest, [running.url]), list[float]()
    codes = await invite(entrants.open(-1), PROJECT, students + 1)

    async def submit(number: int, delay: float) -> str:
        await asyncio.sleep(delay)
        start = time.monotonic()
        try:
            await entrants.enter(number, GOOD, join_code=codes[number].code, pay_to=WALLET, must_encrypt=True)
        except ZarathustraError as error:
            return error.message
        seconds.append(time.monotonic() - start)
        return "accepted"

    print(f"one student alone: {await submit(students, 0)} after {seconds.pop():.0f} s", flush=True)
    await contest.warp((await contest.fetch()).deadline - Settings.deadline_margin_seconds - RUSH_SECONDS)
    arrivals = random.Random(0)
    outcomes = await asyncio.gather(*(submit(one, arrivals.uniform(0, RUSH_SECONDS)) for one in range(students)))
    print(dict(Counter(outcomes)))
    print(f"a submission takes {statistics.median(seconds):.0f} s in the median, and at most {max(seconds):.0f} s")
    counted = 0
    for account in (entrants.open(number).address for number in range(students)):
        chosen = (await contest.reader.holdout.fetch_choice(PROJECT, account)).commitments
        held = running.relayer.models.list_of_account(PROJECT, account)
        counted += any(model.commitment in chosen for model in held)
    print(f"{counted} of {students} entries are on chain, and stored by the relayer")


if __name__ == "__main__":
    configure_logging("benchmark", level="WARNING")
    with TemporaryDirectory() as scratch:
        os.environ["XDG_CONFIG_HOME"] = os.environ["XDG_CACHE_HOME"] = scratch
        asyncio.run(run(int(sys.argv[1]) if sys.argv[1:] else STUDENTS, Path(scratch)))
