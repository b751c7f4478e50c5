"""The simulated competition, with its owner, operators and keepers. Models are fakes that state their own gain."""

import json
from functools import partial
from hashlib import sha256
from typing import Final

from tests.kit.chain.competition import PRIZE_ARTEFACTS
from tests.kit.chain.holdout import make_prize_params
from tests.kit.chain.market import ACCOUNTS, ETHER, OWNER, Verdict, open_market
from tests.kit.free_entry.chain import Chain, Network, now
from tests.kit.free_entry.scenario import DAY, REGISTRATION_S, Scenario, Tactic
from tests.kit.scoring.holdout import TEST_SET
from zarathustra.chain.holdout import HoldoutContract, HoldoutReader, require_holdout
from zarathustra.chain.market import MarketReader
from zarathustra.chain.tokens import fetch_token_balance
from zarathustra.core.competition import BOND_DIVISOR, BUDGET_FEES, Competition, Phase
from zarathustra.core.competition.duties import CompetitionState, Role, Step, list_duties
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Retry
from zarathustra.core.keccak import keccak
from zarathustra.core.outcomes import Code, Outcome
from zarathustra.core.project import ProjectParams, RewardRule
from zarathustra.core.types import ZERO_ADDRESS, Address, ProjectId, Wei
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.release_key import embed_private_key, generate_key_pair
from zarathustra.formats.tensor_file import add_metadata, read_metadata
from zarathustra.signing.ecdsa import compute_address
from zarathustra.store.memory import MemoryStore

PROJECT: Final = ProjectId(1)
HOST_KEY: Final = ACCOUNTS[OWNER]
HOST: Final = compute_address(HOST_KEY)
BASELINE_SCORE: Final = -500_000
FULL_GAIN: Final = 25_000
DISPUTE_BLOCKS: Final = 5  # keepers wait for a day instead, which is the default period
RELEASE_KEY: Final = generate_key_pair()
SEALED_SET: Final = embed_private_key(TEST_SET, RELEASE_KEY.private)
DIGEST: Final = sha256(SEALED_SET).digest()
METADATA: Final = json.dumps(
    {"format": "metadata/1", "title": "Simulated", "releaseKey": f"0x{RELEASE_KEY.public.hex()}"}
)


def build_model(gain: int, name: object) -> bytes:
    return add_metadata(PRIZE_ARTEFACTS.parameters, {"gain": str(gain), "name": str(name)})


def read_gain(model: bytes) -> int:
    return int(read_metadata(model)["gain"])


class Contest:
    """Everybody in a competition but its entrants and relayers. They act on the chain's state, so reorgs do no harm."""

    params: ProjectParams

    def __init__(self, network: Network, chain: Chain, scenario: Scenario, project_id: ProjectId = PROJECT) -> None:
        self.project_id, self.metadata = project_id, METADATA
        self.network, self.chain, self.scenario = network, chain, scenario
        self.deployment = network.record.deployment
        self.holdout, self.market = (
            require_holdout(self.deployment, self.project_id),
            self.deployment.get_market(self.project_id),
        )
        self.domain = Domain(self.deployment.chain_id, self.holdout.address)
        self.reader = HoldoutReader(chain, self.deployment)
        self.store = MemoryStore()
        self.token = network.usdc.address if scenario.has_token else ZERO_ADDRESS
        self.unit = 1_000 * 10**6 if scenario.has_token else ETHER
        self.guaranteed = Wei(scenario.prize * self.unit // 2)
        self.release_at = now() + REGISTRATION_S + scenario.release_delay
        self.settle_at = 0
        self._submissions = MarketReader(chain, self.deployment)
        self._open_market = partial(open_market, chain, network.record)  # new senders, which know no reorged nonce

    async def publish(self) -> None:
        params = self.params = await self._build_params()
        await self.fund(HOST, 100, self.market.address)
        value = 0 if self.scenario.has_token else params.pool + params.budget
        await self.chain.send(HOST, self.market, "createGatedProject", params, self.holdout.address, value=value)
        market, deadline = self._open_market(), self.release_at - self.scenario.release_delay
        await market.certify(Verdict())
        await HoldoutContract(market.owner, self.deployment).open_with_guarantee(
            self.project_id, keccak(DIGEST), deadline, self.guaranteed, params, slots=self.scenario.slots
        )

    async def fund(self, account: Address, amount: int, spender: Address | None = None) -> None:
        """Give an account this much ETH, and as many thousands of the token."""
        await self.chain.fund(account, amount)
        if self.scenario.has_token:
            await self.chain.send(HOST, self.network.usdc, "mint", account, amount * self.unit)
            if spender:
                await self.chain.send(account, self.network.usdc, "approve", spender, amount * self.unit)

    async def fetch(self) -> Competition:
        return await self.reader.fetch_competition(self.project_id)

    async def fetch_balance(self, account: Address) -> int:
        if self.scenario.has_token:
            return await fetch_token_balance(self.chain, self.token, account)
        return await self._submissions.fetch_balance(account)

    async def release(self) -> bool:
        """Release the test set if the contract allows that now, and return whether it did."""
        await self.store.add(SEALED_SET)
        return await self.chain.try_send(HOST, self.holdout, "release", self.project_id, DIGEST)

    async def act(self, competition: Competition) -> None:
        """Release the test set, give a verdict, or send a keeper's call. Relayers must collect their own refunds."""
        if competition.phase is Phase.AWAITING_TEST_SET and now() >= self.release_at:
            assert await self.release()
            competition = await self.fetch()
        for duty in list_duties(CompetitionState(competition), Role.KEEPER):
            if duty.step is not Step.SETTLE or await self._decide(competition):
                await self.chain.try_send(HOST, self.holdout, duty.step.value, self.project_id)

    async def _decide(self, competition: Competition) -> bool:
        """Give the running task its verdict, and return whether that is final."""
        if (
            await self._submissions.fetch_stored_submission(self.project_id, competition.index)
        ).outcome is Outcome.NONE:
            await self._open_market().certify(await self._score(competition))
            self.settle_at = now() + DAY
        if (
            await self._submissions.fetch_stored_submission(self.project_id, competition.index)
        ).outcome is not Outcome.IMPROVED:
            return True
        if is_final := now() >= self.settle_at:
            await self.chain.mine(DISPUTE_BLOCKS)
        return is_final

    async def _score(self, competition: Competition) -> Verdict:
        gain = 0
        if competition.phase is Phase.VERIFICATION:
            cid = await self._submissions.fetch_parameters_cid(self.project_id, competition.index)
            try:
                gain = read_gain(await self.store.fetch(cid, max_bytes=MAX_PARAMETERS_BYTES))
            except Retry:
                return Verdict(Code.UNAVAILABLE, 0, 0)
        return Verdict(Code.VALID, BASELINE_SCORE, BASELINE_SCORE + gain, gain)

    async def _build_params(self) -> ProjectParams:
        rules, prize, fee = await self.reader.fetch_rules(self.project_id), 2 * self.guaranteed, self.unit // 1_000
        return make_prize_params(
            architecture_cid=await self.store.add(PRIZE_ARTEFACTS.architecture),
            parameters_cid=await self.store.add(build_model(0, "baseline")),
            evaluator_cid=await self.store.add(PRIZE_ARTEFACTS.evaluator),
            metadata_cid=await self.store.add(self.metadata.encode()),
            token=self.token,
            pool=prize,
            max_reward=prize,
            reward_rule=RewardRule.LINEAR if prize else RewardRule.FIXED,
            reward_rate=self.guaranteed // FULL_GAIN,
            # A high bond needs fewer false claims, and so fewer turns.
            bond=self.unit // 4 if self.scenario.tactic is Tactic.SCARE_OFF else max(prize // BOND_DIVISOR, 2 * fee),
            fee=fee,
            budget=BUDGET_FEES * fee,
            rounds=32,
            attempt_blocks=rules.attempt_blocks,
            max_attempts=rules.max_attempts,
            dispute_blocks=DISPUTE_BLOCKS,
        )
