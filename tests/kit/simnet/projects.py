"""Helpers that publish projects and submit models on a simnet, through the SDK."""

from dataclasses import dataclass, replace

from tests.kit.publishing import publish_project
from tests.kit.scoring.artefacts import SQUARE, evaluator, square_parameters
from tests.kit.simnet.accounts import CONTRIBUTOR_KEYS, ETHER, OWNER_KEY
from tests.kit.simnet.net import Simnet
from zarathustra.chain.operator_keys import OperatorKeysReader
from zarathustra.core.project import ProjectStatus, Submission
from zarathustra.core.sealing import Seller
from zarathustra.core.types import Cid, ProjectId, SubmissionIndex, Wei
from zarathustra.formats.sealed_model import derive_model_key, hash_key, seal_model
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.projects.definition import Artefacts, Terms
from zarathustra.sdk.submissions import contributor

BASELINE = SubmissionIndex(0)
FIRST = SubmissionIndex(1)
SALT = b"\x5a" * 32  # fixed, because random salts would make each run's chain different
BASELINE_PARAMETERS = square_parameters(noise=0.5)
BETTER_PARAMETERS = square_parameters(noise=0.1)
BEST_PARAMETERS = square_parameters()
WORSE_PARAMETERS = square_parameters(noise=2.0)
METADATA = b'{"format": "metadata/1", "title": "squares"}'
ARTEFACTS = Artefacts(SQUARE, BASELINE_PARAMETERS, evaluator(), METADATA)
TERMS = Terms(
    pool=Wei(6 * ETHER),
    budget=Wei(ETHER),
    max_reward=Wei(2 * ETHER),
    bond=Wei(ETHER // 5),
    fee=Wei(ETHER // 20),
    rounds=16,
    seed_delay=2,
    max_attempts=3,
    attempt_blocks=6,
    reveal_blocks=40,
    dispute_blocks=0,
    open_blocks=10_000,
)


@dataclass(frozen=True)
class Offered:
    """A sealed submission, with what only its contributor knows."""

    index: SubmissionIndex
    key: bytes
    file: bytes


@dataclass(frozen=True)
class PublishedProject:
    """A project on a simnet, with methods to submit models to it."""

    net: Simnet
    project_id: ProjectId

    async def wait_until_open(self) -> None:
        """Return once the baseline has settled."""

        async def is_open() -> bool:
            return (await self.net.fetch_project(self.project_id)).status is not ProjectStatus.BASELINE

        await self.net.wait_until(is_open)

    async def submit(self, parameters: bytes, *, by: int = 0) -> SubmissionIndex:
        """Upload the weights to the store, then commit and reveal them."""
        client = self.net.open_client(CONTRIBUTOR_KEYS[by])
        return await self.submit_cid(client, await client.writer.add(parameters))

    async def settle(self, parameters: bytes, *, by: int = 0) -> Submission:
        """Submit the weights, wait until the submission is final, and return it."""
        return await self.net.wait_for_outcome(self.project_id, await self.submit(parameters, by=by))

    async def offer(self, parameters: bytes, *, by: int = 0, file: bytes | None = None) -> Offered:
        """Seal the weights for the current recipients, commit and offer them. `file` replaces the sealed file."""
        net, client = self.net, self.net.open_client(CONTRIBUTOR_KEYS[by])
        seller = Seller(net.deployment.get_market(self.project_id).address, self.project_id, client.address)
        key = derive_model_key(CONTRIBUTOR_KEYS[by].reveal(), net.deployment.chain_id, seller, parameters)
        roster = await OperatorKeysReader(net.rpc, net.deployment).fetch_roster()
        file = file or seal_model(parameters, key, seller, roster.recipients)
        cid = await client.writer.add(file)
        index = await contributor.commit(
            client, await contributor.create_ticket(client, self.project_id, cid, salt=SALT)
        )
        await net.wait_quiet()
        await client.market.offer(self.project_id, index, cid, SALT, price=Wei(0), key_hash=hash_key(key))
        await net.wait_quiet()
        return Offered(index, key, file)

    async def wait_for_key(self, offered: Offered) -> None:
        """Wait until a sealed model's key is on chain."""

        async def has_key() -> bool:
            offer = await self.net.market.fetch_offer(self.project_id, offered.index)
            return offer is not None and offer.key == offered.key

        await self.net.wait_until(has_key)

    async def reveal_again(self, index: SubmissionIndex, parameters: bytes, *, by: int = 0) -> None:
        """Reveal a submission again after a reorg dropped its reveal."""
        client = self.net.open_client(CONTRIBUTOR_KEYS[by])
        cid = await client.writer.add(parameters)
        await contributor.reveal(
            client, await contributor.create_ticket(client, self.project_id, cid, salt=SALT), index
        )
        await self.net.wait_quiet()

    async def submit_cid(self, client: Client, cid: Cid) -> SubmissionIndex:
        """Commit and reveal a model by its CID."""
        ticket = await contributor.create_ticket(client, self.project_id, cid, salt=SALT)
        index = await contributor.commit(client, ticket)
        await self.net.wait_quiet()
        await contributor.reveal(client, ticket, index)
        await self.net.wait_quiet()
        return index


async def publish(net: Simnet, *, artefacts: Artefacts = ARTEFACTS, terms: Terms = TERMS) -> PublishedProject:
    """Publish a project as the owner. The baseline's task is open when this returns."""
    published = PublishedProject(net, await publish_project(net.open_client(OWNER_KEY), artefacts, terms))
    await net.wait_quiet()
    return published


async def open_project(net: Simnet, *, artefacts: Artefacts = ARTEFACTS, terms: Terms = TERMS) -> PublishedProject:
    """Start all services, publish a project, and wait until it accepts submissions."""
    net.start()
    published = await publish(net, artefacts=artefacts, terms=terms)
    await published.wait_until_open()
    return published


async def publish_unchecked(net: Simnet, artefacts: Artefacts) -> PublishedProject:
    """Publish a project without the SDK's validation, to test artefacts that operators reject."""
    accepted = await publish(net)
    client = net.open_client(OWNER_KEY)
    params = replace(
        (await net.fetch_project(accepted.project_id)).params,
        architecture_cid=await client.writer.add(artefacts.architecture),
        parameters_cid=await client.writer.add(artefacts.parameters),
        evaluator_cid=await client.writer.add(artefacts.evaluator),
    )
    published = PublishedProject(net, await client.market.create_project(params))
    await net.wait_quiet()
    return published
