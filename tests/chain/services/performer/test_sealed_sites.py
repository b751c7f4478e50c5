"""Tests of a sealed model on sites with real gateways and stores, and the real contracts."""

from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from devnet.parts.anvil import Anvil
from tests.kit.chain.market import IMPROVED, OPERATOR_KEYS, TestMarket, Verdict, make_params
from tests.kit.gateway_sites import GatewaySite, open_sites
from tests.kit.scoring.artefacts import SQUARE, evaluator, square_parameters
from tests.kit.sealed_tasks import get_own_key
from tests.kit.signing.operators import OperatorKeys
from tests.kit.simnet.evaluator import evaluate
from tests.kit.waiting import until
from zarathustra.chain.awaited_keys import KeylessWins
from zarathustra.core.errors import Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.sealing import PreviousKey
from zarathustra.core.types import Cid, ProjectId, SubmissionIndex
from zarathustra.operator.assessment import Assessment, Assessor
from zarathustra.operator.own_gateway import OwnGateway
from zarathustra.operator.sealed_models import SealedModels
from zarathustra.store.node import Node
from zarathustra.store.unixfs import CHUNK_BYTES, compute_cid
from zarathustra.store.writer import Writer

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

FILES = {"architecture_cid": SQUARE, "evaluator_cid": evaluator(), "parameters_cid": square_parameters(noise=0.5)}


def pad(model: bytes) -> bytes:
    """Lengthen a safetensors file's header with spaces, so that the file has several blocks."""
    end = 8 + int.from_bytes(model[:8], "little")
    return (end - 8 + CHUNK_BYTES).to_bytes(8, "little") + model[8:end] + b" " * CHUNK_BYTES + model[end:]


def read_all(folder: Path) -> bytes:
    return b"".join(path.read_bytes() for path in folder.rglob("*") if path.is_file())


async def open_project(market: TestMarket) -> ProjectId:
    cids = {name: compute_cid(file) for name, file in FILES.items()}
    project_id = await market.owner_market.create_project(replace(make_params(pool=10**19), **cids))
    await market.certify(Verdict())
    return project_id


async def assess(market: TestMarket, site: GatewaySite, keys: OperatorKeys) -> Assessment:
    """Assess the open task with the files that one site can get, as soon as the gateways have seen its offer."""
    task, found = await market.open_task(), list[Assessment]()
    seed = market.deployment.derive_seed(task, await market.tasks.fetch_seed_header(task.seed_block))

    async def has_result() -> bool:
        with suppress(Retry):
            found.append(await assessor.assess(task, seed, gives_up_on_challenger=False))
        return bool(found)

    async with Node(site.store_url) as store, OwnGateway(site.private_url, store) as source:
        assessor = Assessor(source, evaluate, sealed=SealedModels(source, market.tasks, get_own_key(keys)))
        await until(has_result)
    return found[0]


async def test_site_scores_a_model_from_its_peer_and_stores_only_the_sealed_file(
    market: TestMarket, anvil: Anvil, tmp_path: Path
) -> None:
    model = pad(square_parameters(noise=0.1))
    async with open_sites(market, anvil.url, tmp_path) as sites:
        writer = Writer(sites[0].store_url, source=market.artefacts)
        for file in FILES.values():
            await writer.add(file)
        sealed = await market.commit_and_offer(await open_project(market), model)
        await writer.add(sealed.file)
        assessment = await assess(market, sites[1], OPERATOR_KEYS[1])

    assert assessment.scores.code is Code.VALID
    assert assessment.scores.gain_lower_bound > 0
    stored = read_all(tmp_path)
    assert stored.count(sealed.file[-32:]) >= 2
    assert model[-32:] not in stored
    assert sealed.key not in stored


async def test_node_that_lacks_an_offer_never_makes_a_model_look_plain(market: TestMarket) -> None:
    project_id, cid, index = await open_project(market), Cid("bafkplain"), SubmissionIndex(1)
    with pytest.raises(Retry, match=r"^stale_head:"):
        await market.tasks.fetch_seal(project_id, index, cid)
    await market.commit_and_reveal(project_id, cid)
    assert await market.tasks.fetch_seal(project_id, index, cid) is None
    with pytest.raises(Retry, match=r"^stale_head:"):  # as on another branch
        await market.tasks.fetch_seal(project_id, index, Cid("bafksealed"))


async def test_wins_are_listed_until_their_keys_come_in_order(market: TestMarket) -> None:
    project_id, wins = await open_project(market), KeylessWins(market.rpc, market.deployment)
    first = await market.win_sealed(project_id, b"first", IMPROVED, publishes_key=False)
    second = await market.win_sealed(project_id, b"second", IMPROVED, publishes_key=False)
    assert [win.previous_key for win in await wins.fetch_all()] == [PreviousKey.PUBLIC, PreviousKey.AWAITED]
    await market.contributor_market.publish_key(project_id, first.index, first.key)
    (win,) = await wins.fetch_all()
    assert win.index == second.index
    assert [win.is_publishable(confirmations=blocks) for blocks in (1, 2)] == [True, False]
