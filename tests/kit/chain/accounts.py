"""Helpers that open SDK clients on the anvil deployment and publish the example project."""

from dataclasses import replace

from devnet.example import load_artefacts
from tests.kit.chain.market import ACCOUNTS, OWNER, TestMarket, Verdict
from tests.kit.publishing import publish_project
from tests.kit.simnet.accounts import build_client
from tests.kit.simnet.connections import OperatorStore
from tests.kit.simnet.projects import TERMS as SIMNET_TERMS
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.types import ProjectId
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.projects.definition import Artefacts, Terms
from zarathustra.signing.keys import EcdsaSecretKey

TERMS = replace(SIMNET_TERMS, attempt_blocks=20)
POLL_S = 0.005


def open_account(
    market: TestMarket, key: EcdsaSecretKey, *, rpc: Rpc | None = None, store: OperatorStore | None = None
) -> Client:
    """Open an SDK client for `key`, optionally with its own RPC node and store. Stores share their artefacts."""
    node = store or OperatorStore(market.artefacts)
    return build_client(rpc or market.rpc, market.deployment, key, node, poll_s=POLL_S)


async def publish(
    market: TestMarket,
    terms: Terms = TERMS,
    *,
    drop_box: str = "",
    artefacts: Artefacts | None = None,
    verdict: Verdict | None = None,
) -> ProjectId:
    """Publish a project, by default the example, and certify its baseline as valid."""
    owner = open_account(market, ACCOUNTS[OWNER])
    network = replace(owner.reader.network, formats=OPT_IN_FORMATS)
    owner = replace(owner, reader=replace(owner.reader, network=network))
    project_id = await publish_project(owner, artefacts or load_artefacts(drop_box=drop_box), terms)
    await market.certify(verdict or Verdict())
    return project_id
