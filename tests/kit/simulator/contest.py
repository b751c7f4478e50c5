"""Plays a competition's script on a simnet: the owner, honest and hostile entrants, and outages.

Every participant reads the chain at each block and calls the contracts directly, so reorgs need no logic here, and no
client's checks hold a hostile participant back.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final

from tests.kit.chain.projects import build_params
from tests.kit.scoring.artefacts import SQUARE, square_parameters
from tests.kit.scoring.holdout import TEST_SET, TRAINING_FILE, holdout_evaluator, holdout_request
from tests.kit.simnet.accounts import CONTRIBUTOR_KEYS, ETHER, OWNER_KEY
from tests.kit.simnet.evaluator import evaluate
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import SALT
from tests.kit.simnet.stage import ATTEMPT_BLOCKS, ATTEMPTS, CHAIN_BLOCK_S
from tests.kit.simulator.script import Cheat, Outage, Owner, Part, Script
from tests.kit.store.dags import add_oversized_file
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.holdout import HoldoutReader
from zarathustra.core.competition import Competition, Phase
from zarathustra.core.digests import commitment
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.events import TaskSubmitted
from zarathustra.core.keccak import keccak
from zarathustra.core.project import RewardRule, SubmissionStatus
from zarathustra.core.types import Address, Cid, Micro, ProjectId, Wei
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.report import compute_scores
from zarathustra.formats.versions import EVALUATOR_4
from zarathustra.sdk.network.client import Client
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.cid import parse_cid
from zarathustra.store.unixfs import compute_cid

PROJECT: Final = ProjectId(1)
PRIZE: Final = Wei(2 * ETHER)
GUARANTEED: Final = Wei(PRIZE // 2)
RATE: Final = Wei(ETHER // 10_000_000)  # low enough that the best model earns less than the whole prize
BOND: Final = Wei(PRIZE // 20)
FEE: Final = Wei(BOND // 5)
EVALUATOR: Final = holdout_evaluator(format=EVALUATOR_4, gain="plain")
BASELINE, GOOD, BEST = (square_parameters(noise=noise) for noise in (1.0, 0.4, 0.0))
REGISTRATION_BLOCKS: Final = 10  # more than a reorg can undo
WINNER_KEY, RUNNER_UP_KEY, CHEATER_KEY = CONTRIBUTOR_KEYS


@dataclass(frozen=True)
class Entry:
    """A registered model, and the gain that its author claims."""

    key: EcdsaSecretKey
    cid: Cid
    gain: Micro
    commitment: bytes
    salt: bytes
    cheat: Cheat | None = None

    @property
    def author(self) -> Address:
        return compute_address(self.key)


class Contest:
    """One scripted competition. `entries` are the true best claim, a weaker true one, and then the hostile ones."""

    def __init__(self, net: Simnet, script: Script) -> None:
        self.net = net
        self.script = script
        self.entries: list[Entry] = []
        self.holdout = HoldoutReader(net.rpc, net.deployment)
        self._clients = {compute_address(key): net.open_client(key) for key in (OWNER_KEY, *CONTRIBUTOR_KEYS)}
        self._owner = self._clients[compute_address(OWNER_KEY)]
        self._test_set = b"no test set" if script.owner is Owner.SPOILS else TEST_SET
        self._owners_files = {*map(compute_cid, (SQUARE, EVALUATOR, BASELINE, self._test_set))}
        self._down: tuple[Part, ...] = ()
        self._is_hiding = False

    async def fetch(self) -> Competition:
        return await self.holdout.fetch_competition(PROJECT)

    async def open(self) -> None:
        """Publish the competition, register all models, and wait for the deadline."""
        net, holdout = self.net, self._owner.holdout
        for file in (TRAINING_FILE, self._test_set):
            await net.artefacts.add(file)
        cids = [await net.artefacts.add(file) for file in (SQUARE, EVALUATOR, BASELINE)]
        params = build_params(
            **dict(zip(("architecture_cid", "evaluator_cid", "parameters_cid"), cids, strict=True)),
            pool=PRIZE,
            max_reward=PRIZE,
            reward_rule=RewardRule.LINEAR,
            reward_rate=RATE,
            bond=BOND,
            fee=FEE,
            budget=10 * FEE,
            min_gain=1,
            tolerance=0,
            rounds=BLOCKS,
            seed_delay=2,
            attempt_blocks=ATTEMPT_BLOCKS,
            max_attempts=ATTEMPTS,
            dispute_blocks=2,
            open_until=3_000_000,
        )
        await self._owner.market.create_project(params, gate=net.deployment.holdouts[0].address)
        deadline = (await fetch_head(net.rpc)).timestamp_s + REGISTRATION_BLOCKS * CHAIN_BLOCK_S
        if self.script.has_check:
            await holdout.open_with_guarantee(PROJECT, keccak(self._digest), deadline, GUARANTEED, params)
        else:
            await holdout.open(PROJECT, keccak(self._digest), deadline)
        await self._add_entries()
        await holdout.register_many(PROJECT, [(entry.author, entry.commitment) for entry in self.entries])
        await net.wait_until(self._is_past_deadline)

    async def play(self) -> None:
        """Let everybody act until cancelled."""
        async with asyncio.TaskGroup() as jobs:
            jobs.create_task(self._cause_outages())
            jobs.create_task(self._repeat(self._act_as_owner))
            for entry in self.entries:
                jobs.create_task(self._repeat(partial(self._act_as_entrant, entry)))

    @property
    def _digest(self) -> bytes:
        return parse_cid(compute_cid(self._test_set)).digest

    async def _is_past_deadline(self) -> bool:
        return (await self.fetch()).phase is not Phase.REGISTRATION

    async def _add_entries(self) -> None:
        add, best = self.net.artefacts.add, await compute_gain(BEST)
        self._add_entry(WINNER_KEY, await add(BEST), best)
        self._add_entry(RUNNER_UP_KEY, await add(GOOD), await compute_gain(GOOD))
        files = {
            Cheat.GARBAGE: await add(b"no model"),
            Cheat.WITHHELD: compute_cid(b"a model that no store has"),
            Cheat.OVERSIZED: add_oversized_file(self.net.artefacts),
            Cheat.OVERSTATED: await add(square_parameters(noise=0.2)),
        }
        for excess, cheat in enumerate(reversed(self.script.cheats), start=1):
            self._add_entry(CHEATER_KEY, files.get(cheat, compute_cid(BEST)), Micro(best + excess), cheat)

    def _add_entry(self, key: EcdsaSecretKey, cid: Cid, gain: Micro, cheat: Cheat | None = None) -> None:
        deployment, salt = self.net.deployment, keccak(SALT + bytes([len(self.entries)]))
        committed = commitment(
            deployment.chain_id, deployment.model_submission, PROJECT, compute_address(key), cid, salt
        )
        self.entries.append(Entry(key, cid, gain, committed, salt, cheat))

    async def _repeat(self, act: Callable[[Competition], Awaitable[None]]) -> None:
        while True:
            with suppress(Invalid, Retry):  # the contract refuses, or a reorg replaced the block that was read
                await act(await self.fetch())
            await self.net.wait_blocks(1)

    # ---- the owner

    async def _act_as_owner(self, state: Competition) -> None:
        owner = self.script.owner
        if owner is Owner.HIDES and state.is_released and not self._is_hiding:
            self._hide_files()
        self._update_files(state)
        if state.phase is Phase.AWAITING_TEST_SET and owner is not Owner.NEVER_RELEASES:
            await self._owner.holdout.release(PROJECT, self._digest)
        elif not state.phase.is_over:
            await self._try_to_call_off()

    async def _try_to_call_off(self) -> None:
        with suppress(Invalid):
            await self._owner.market.close_project(PROJECT)
        await self._owner.holdout.send_if_due("skip", PROJECT)
        for task_id in await self.net.reader.fetch_open_tasks():
            await self._owner.center.expire_task(task_id)

    def _hide_files(self) -> None:
        self._is_hiding = True
        performers = {fact.performer for fact in self.net.facts(TaskSubmitted)[-1:]}
        for operator in self.net.operators:
            if operator.operator_id in performers:
                self.net.stores[operator.number].held -= self._owners_files

    def _update_files(self, state: Competition) -> None:
        """Set the files that only operators with a copy of their own can serve."""
        owner, test_set = self.script.owner, compute_cid(self._test_set)
        withheld = self.net.peers.withheld = set(self._owners_files if self._is_hiding else ())
        is_first = state.details.checks < 2 and state.phase is Phase.CHECKING
        if owner is Owner.WITHHOLDS or (owner is Owner.DELAYS and (is_first or not state.has_data)):
            withheld.add(test_set)
        if Part.UPLOADS in self._down:
            withheld.update(entry.cid for entry in self.entries)
            withheld.update(() if state.is_released else (test_set,))  # afterwards, entrants have copies

    # ---- entrants

    async def _act_as_entrant(self, entry: Entry, state: Competition) -> None:
        if entry.cheat is None and Part.ENTRANTS in self._down:
            return
        client = self._clients[entry.author]
        number = (await self.holdout.fetch_entry(PROJECT, entry.author, entry.commitment)).number
        if state.phase is Phase.CLAIMS and not number:
            await client.holdout.claim(PROJECT, entry.commitment, entry.gain, value=BOND)
        elif number and number == state.best and entry.cheat is not Cheat.SILENT:
            await self._reveal(client, entry, state)

    async def _reveal(self, client: Client, entry: Entry, state: Competition) -> None:
        if state.phase is Phase.TURN and state.has_check:
            await client.holdout.enter_and_reveal(PROJECT, entry.cid, entry.salt)
        elif state.phase is Phase.TURN:
            await client.market.reveal(PROJECT, await client.holdout.enter(PROJECT), entry.cid, entry.salt)
        elif state.phase is Phase.VERIFICATION:
            submission = await self.net.market.fetch_stored_submission(PROJECT, state.index)
            if submission.status is SubmissionStatus.COMMITTED:
                await client.market.reveal(PROJECT, state.index, entry.cid, entry.salt)

    # ---- outages

    async def _cause_outages(self) -> None:
        """Start the next outage with each new stage. A stage that begins during an outage gets none of its own."""
        outages, seen, end = iter(self.script.outages), set[tuple[Phase, int, int]](), 0
        while True:
            with suppress(Invalid, Retry):
                state = await self.fetch()
                stage = state.phase, state.index, state.best * (state.phase is Phase.TURN)
                if stage not in seen and state.phase is not Phase.AWAITING_TEST_SET and not state.phase.is_over:
                    end = await self._start_outage(next(outages, Outage()), state, previous_end=end)
                    seen.add(stage)
                self._take_down(self._down if self.net.head < end else (), state)
            await self.net.wait_blocks(1)

    async def _start_outage(self, outage: Outage, state: Competition, *, previous_end: int) -> int:
        """Start an outage, and return the block at which it ends."""
        if self._down and self.net.head < previous_end:
            return previous_end
        start = self.net.head
        if state.index:  # blocks may have been mined since the task opened
            start = (await self.net.market.fetch_stored_submission(PROJECT, state.index)).since
        self._take_down(outage.parts, state)
        return start + outage.blocks

    def _take_down(self, parts: tuple[Part, ...], state: Competition) -> None:
        """Set which parts are down. This is repeated at each block, because a short fault's end also revives a part."""
        changed, self._down = {*self._down, *parts}, parts
        net = self.net
        self._update_files(state)
        if Part.STORES in changed:
            for store in net.stores.values():
                store.is_reachable = Part.STORES not in self._down
        if Part.NODES in changed:
            for service in net.services.values():
                service.ailments.is_cut_off = Part.NODES in self._down
        if Part.BUS in changed:
            net.broker.is_reachable = Part.BUS not in self._down
            net.broker.announce()


async def compute_gain(model: bytes) -> Micro:
    """Return a model's true gain over the baseline on the test set."""
    request = holdout_request(evaluator=EVALUATOR, champion=BASELINE, challenger=model)
    return compute_scores(await evaluate(request)).gain_lower_bound
