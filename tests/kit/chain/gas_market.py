"""Harness for measuring gas: plays every role of a market on a development chain, with real signatures.

Every transaction gets its own block, so the newest block shows what the last call cost.
"""

import asyncio
import hashlib
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from typing import Final

from devnet.parts.anvil import Anvil
from devnet.parts.chain import DevelopmentChain
from zarathustra.chain.calls import LATEST
from zarathustra.chain.deployments.deploy import deploy
from zarathustra.chain.deployments.deploy_parameters import DeploymentParameters
from zarathustra.chain.nodes.quantities import format_quantity, parse_data, parse_quantity
from zarathustra.chain.nodes.rpc import Call, HttpRpc, Rpc
from zarathustra.chain.operator_sender import ChainTaskSender
from zarathustra.chain.port import SeedHeader
from zarathustra.chain.sending.transactions import Sender
from zarathustra.core import digests
from zarathustra.core.messages import CertificateIssued, EvaluationProposed
from zarathustra.core.outcomes import Code
from zarathustra.core.project import ProjectParams, RewardRule
from zarathustra.core.task import Operator, Task, performer_of, turn_of
from zarathustra.core.types import (
    Address,
    Attempt,
    BlockNumber,
    Cid,
    Evaluation,
    Micro,
    OperatorId,
    ProjectId,
    SubmissionIndex,
    Wei,
)
from zarathustra.core.vote import Vote
from zarathustra.sdk.network.client import Client, log_intent, open_client
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.operators.transactions import consent_to_owner, register_operator
from zarathustra.sdk.projects.definition import Terms
from zarathustra.sdk.publishing.owner import build_params
from zarathustra.signing.backends import load_backend
from zarathustra.signing.ecdsa import compute_address, sign_digest
from zarathustra.signing.keys import BlsSecretKey, EcdsaSecretKey

ETHER: Final = 10**18
PURSE: Final = Wei(1_000 * ETHER)
POLL_S: Final = 0.005
SALT: Final = b"\x5a" * 32
MODEL_KEY: Final = b"\x6b" * 32
ACTIVATION_BLOCKS: Final = 1
GAIN: Final = Micro(20_000)
NO_STORE: Final = "http://127.0.0.1:9"  # no artefact is read or written

# CIDs of realistic length, because calldata costs gas per byte.
ARTEFACT: Final = Cid("bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy")
REPORT: Final = Cid("bafkreifzjut3te7nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e")

TERMS: Final = Terms(
    pool=Wei(10 * ETHER),
    budget=Wei(ETHER),
    max_reward=Wei(ETHER),
    bond=Wei(ETHER // 10),
    fee=Wei(ETHER // 30),
    min_gain=Micro(10_000),
    dispute_blocks=0,
)
PARAMS: Final = build_params(
    TERMS, architecture=ARTEFACT, parameters=ARTEFACT, evaluator=ARTEFACT, metadata=ARTEFACT, head=BlockNumber(0)
)
# A default continuous project: its pool holds one reward, of which each win earns a fifth.
CAPPED_PARAMS: Final = replace(
    PARAMS, pool=PARAMS.max_reward, reward_rule=RewardRule.CAPPED, reward_rate=Wei(ETHER // 5 // GAIN)
)


@dataclass(frozen=True)
class Cost:
    """A transaction's gas, and the number of storage words that it changed from zero."""

    gas: int
    new_slots: int


@dataclass(frozen=True)
class Keys:
    """An operator's ECDSA signing key and BLS voting key."""

    signing: EcdsaSecretKey
    voting: BlsSecretKey


@dataclass
class Market:
    """The contracts, and the account that owns all operators and projects."""

    chain: DevelopmentChain
    rpc: Rpc
    network: Network
    owner: Client
    keys: dict[OperatorId, Keys] = field(default_factory=dict)

    async def register(self, count: int) -> Cost:
        """Register operators until there are `count`; return what the last one cost."""
        backend = load_backend("fast")
        for number in range(len(self.keys) + 1, count + 1):
            keys = Keys(EcdsaSecretKey.from_int(number), BlsSecretKey.from_int(number))
            encoded = backend.g1_to_eip2537(backend.public_key(keys.voting))
            consent = consent_to_owner(
                self.network.deployment, keys.signing, owner=self.owner.address, bls_key_eip2537=encoded
            )
            await register_operator(
                self.owner,
                backend,
                bls_key=keys.voting,
                consent=consent,
                rewards_receiver=self.owner.address,
                stake=Wei(ETHER),
            )
            self.keys[consent.signing_address] = keys
        return await fetch_cost(self.rpc)

    async def seal(self) -> Cost:
        """Seal the operators as the next set."""
        for _ in range(ACTIVATION_BLOCKS):
            await self.chain.mine(self.rpc)
        await self.owner.governance.seal_operator_set()
        return await fetch_cost(self.rpc)

    async def claim(self, up_to: int) -> Cost:
        """Credit the first operator's fees of the settlements before `up_to`. It signed all of them."""
        await self.owner.center.claim(next(iter(self.keys)), up_to)
        return await fetch_cost(self.rpc)

    async def create_project(self, params: ProjectParams = PARAMS) -> tuple[ProjectId, Cost]:
        """Publish a project, which opens its baseline's task."""
        project_id = await self.owner.market.create_project(params)
        return project_id, await fetch_cost(self.rpc)

    async def settle(self, signers: int, *, gain: Micro) -> Cost:
        """Settle all open tasks in one transaction, with the votes of the first `signers` operators.

        The operator whose turn it is sends the transaction.
        """
        tasks = self.owner.reader.tasks
        found = [await tasks.fetch_task(task_id) for task_id in sorted(await tasks.fetch_open_tasks())]
        while await tasks.fetch_block_number() <= max(task.seed_block for task in found) + 1:
            await self.chain.mine(self.rpc)
        operators = (await tasks.fetch_operator_set(found[0].set_version)).operators
        poster, sender = await self._take_turn(operators)
        task_sender = ChainTaskSender(sender, self.network.deployment, curve=load_backend("fast"))
        posts = []
        for task in found:
            header = await tasks.fetch_seed_header(task.seed_block)
            certificate = self._certify(task, header, operators, signers, gain)
            posts.append(task_sender.submit_certificate(certificate, poster.slot, header))
        await asyncio.gather(*posts)
        return await fetch_cost(self.rpc)

    async def _take_turn(self, operators: tuple[Operator, ...]) -> tuple[Operator, Sender]:
        """Return the operator whose turn it is in the next block, and a funded sender for its account."""
        tasks = self.owner.reader.tasks
        # Funding the poster's account may take a block, so look one block further ahead.
        next_block = BlockNumber(await tasks.fetch_block_number() + 2)
        poster = turn_of(operators, next_block, await tasks.fetch_turn_blocks())
        await self.chain.fund(self.rpc, Address(poster.operator_id), PURSE)
        if await tasks.fetch_block_number() < next_block - 1:
            await self.chain.mine(self.rpc)
        return poster, build_sender(self.chain, self.rpc, self.keys[poster.operator_id].signing)

    def _certify(
        self, task: Task, header: SeedHeader, operators: tuple[Operator, ...], signers: int, gain: Micro
    ) -> CertificateIssued:
        deployment = self.network.deployment
        domain = digests.Domain(deployment.chain_id, deployment.attestation_center)
        seed = digests.seed(header.prev_randao, deployment.chain_id, deployment.model_submission, task.task_id)
        performer = performer_of(operators, seed, Attempt(0)).operator_id
        evaluation = Evaluation(
            task_id=task.task_id,
            attempt=Attempt(0),
            performer=performer,
            input_hash=digests.input_hash(task.input_root, seed),
            code=Code.VALID,
            champion_score=Micro(900_000),
            challenger_score=Micro(900_000 + 2 * gain),
            gain_lower_bound=gain,
            report_hash=digests.report_hash(REPORT),
        )
        backend = load_backend("fast")
        vote = Vote(task.task_id, Attempt(0), digests.evaluation_hash(evaluation), approved=True)
        digest = digests.vote_digest(domain, vote)
        votes = [backend.sign(self.keys[operator.operator_id].voting, digest) for operator in operators[:signers]]
        signature = sign_digest(self.keys[performer].signing, digests.evaluation_digest(domain, evaluation))
        return CertificateIssued(
            proposal=EvaluationProposed(evaluation, REPORT, signature),
            approved=True,
            set_version=task.set_version,
            bitmap=sum(1 << operator.slot for operator in operators[:signers]),
            signature=backend.aggregate_signatures(votes),
        )


@dataclass(frozen=True)
class Contributor:
    """An account that has no credit yet, and the project to which it submits."""

    market: Market
    client: Client
    project_id: ProjectId

    async def commit(self) -> Cost:
        """Commit to a model, and return the gas cost."""
        deployment = self.market.network.deployment
        commitment = digests.commitment(
            deployment.chain_id, deployment.model_submission, self.project_id, self.client.address, ARTEFACT, SALT
        )
        await self.client.market.commit(self.project_id, commitment, value=PARAMS.bond)
        return await fetch_cost(self.market.rpc)

    async def reveal(self, index: SubmissionIndex) -> Cost:
        """Reveal the model, and return the gas cost. At the head of the queue this also opens its task."""
        await self.client.market.reveal(self.project_id, index, ARTEFACT, SALT)
        return await fetch_cost(self.market.rpc)

    async def offer(self, index: SubmissionIndex, paid_limit: Wei = Wei(ETHER)) -> Cost:
        """Offer the model as a sealed one, and return the gas cost."""
        key_hash = hashlib.sha256(MODEL_KEY).digest()
        await self.client.market.offer(
            self.project_id, index, ARTEFACT, SALT, price=Wei(ETHER // 20), key_hash=key_hash, paid_limit=paid_limit
        )
        return await fetch_cost(self.market.rpc)


@asynccontextmanager
async def open_contributor(market: Market, project_id: ProjectId) -> AsyncIterator[Contributor]:
    """Open a new account that submits to a project."""
    key = EcdsaSecretKey.generate()
    await market.chain.fund(market.rpc, compute_address(key), PURSE)
    async with open_client(market.network, key, poll_seconds=POLL_S) as client:
        yield Contributor(market, client, project_id)


@asynccontextmanager
async def open_market(chain: DevelopmentChain) -> AsyncIterator[Market]:
    """Deploy everything on a chain that has just started."""
    key = EcdsaSecretKey.generate()
    account = compute_address(key)
    parameters = DeploymentParameters(
        admin=account,
        guardian=account,
        resolver=account,
        treasury=account,
        is_registration_open=True,
        activation_delay=ACTIVATION_BLOCKS,
        epoch_blocks=1,
        min_dispute_blocks=0,
    )
    async with HttpRpc([chain.url]) as rpc:
        await chain.fund(rpc, account, PURSE)
        record = await deploy(build_sender(chain, rpc, key), rpc, parameters, chain_id=chain.chain_id)
        network = Network((chain.url,), NO_STORE, record.deployment)
        async with open_client(network, key, poll_seconds=POLL_S) as owner:
            yield Market(chain, rpc, network, owner)


def build_sender(chain: DevelopmentChain, rpc: Rpc, key: EcdsaSecretKey) -> Sender:
    return Sender(rpc, key.reveal(), chain_id=chain.chain_id, on_intent=log_intent, poll_s=POLL_S)


async def fetch_attestation_gas(rpc: Rpc) -> int:
    """Return the execution gas of the newest transaction, a certificate, without its final call to the market.

    Calldata and the base 21,000 are excluded. This works only on anvil, because geth serves no traces over HTTP.
    """
    block = await rpc.call("eth_getBlockByNumber", LATEST, False)
    frame = await rpc.call("debug_traceTransaction", block["transactions"][0], {"tracer": "callTracer"})
    data = parse_data(frame["input"])
    base = 21_000 + 16 * len(data) - 12 * data.count(0)  # EIP-2028: 4 for a zero byte, 16 for another
    return parse_quantity(frame["gasUsed"]) - parse_quantity(frame["calls"][-1]["gasUsed"]) - base


async def fetch_cost(rpc: Rpc) -> Cost:
    """Return the newest transaction's gas, and the number of storage words that it changed from zero.

    The node's access list for the same call on the previous block gives the storage words to compare.
    """
    block = await rpc.call("eth_getBlockByNumber", LATEST, True)
    (sent,) = block["transactions"]
    before = format_quantity(parse_quantity(block["number"]) - 1)
    request = {"from": sent["from"], "to": sent["to"], "data": sent["input"], "value": sent["value"]}
    touched = await rpc.call("eth_createAccessList", request, before)
    words = [(entry["address"], key) for entry in touched["accessList"] for key in entry["storageKeys"]]
    calls = [Call("eth_getStorageAt", (*word, at)) for at in (before, LATEST) for word in words]
    values = [parse_quantity(value) for value in await rpc.call_many(calls)]
    pairs = zip(values[: len(words)], values[len(words) :], strict=True)
    receipt = await rpc.call("eth_getTransactionReceipt", sent["hash"])  # under Amsterdam, a header counts less
    return Cost(parse_quantity(receipt["gasUsed"]), sum(old == 0 != new for old, new in pairs))


@dataclass(frozen=True)
class Settled:
    """The gas of one project's settlements. `attestation` is the last one's execution without the market, if known."""

    baseline: Cost
    first: Cost
    later: Cost
    attestation: int | None


async def settle_project(market: Market, signers: int, single: dict[str, Cost]) -> Settled:
    """Settle a new project's baseline and two improvements, and record the other transactions' gas in `single`."""
    project_id, single["createProject, with its first task"] = await market.create_project()
    baseline = await market.settle(signers, gain=Micro(0))
    improved = []
    async with open_contributor(market, project_id) as contributor:
        for index in map(SubmissionIndex, (1, 2)):
            single["commit"] = await contributor.commit()
            single["reveal, which opens the task"] = await contributor.reveal(index)
            improved.append(await market.settle(signers, gain=GAIN))
    attestation = await fetch_attestation_gas(market.rpc) if isinstance(market.chain, Anvil) else None
    return Settled(baseline, improved[0], improved[1], attestation)


async def sell_sealed_models(market: Market, signers: int) -> dict[str, Cost]:
    """Queue three offers in a capped project: two win, and one is overtaken. Return the gas of each transaction."""
    project_id, _ = await market.create_project(CAPPED_PARAMS)
    await market.settle(signers, gain=Micro(0))
    first, second = SubmissionIndex(1), SubmissionIndex(2)
    costs = {}
    async with open_contributor(market, project_id) as contributor:
        await contributor.commit()
        costs["offer, which opens the task"] = await contributor.offer(first)
        await contributor.commit()
        costs["offer, which waits in the queue"] = await contributor.offer(second)
    async with open_contributor(market, project_id) as overtaken:
        await overtaken.commit()
        await overtaken.offer(SubmissionIndex(3), paid_limit=Wei(0))
    await market.settle(signers, gain=GAIN)
    await market.owner.market.publish_key(project_id, first, MODEL_KEY)
    costs["publishKey"] = await fetch_cost(market.rpc)
    await market.owner.market.advance_if_due(project_id)
    costs["advance, which opens an offer's task"] = await fetch_cost(market.rpc)
    costs["submitTask, a later sealed win"] = await market.settle(signers, gain=GAIN)
    await market.owner.market.advance_if_due(project_id)
    costs["advance, which returns an offer"] = await fetch_cost(market.rpc)
    return costs
