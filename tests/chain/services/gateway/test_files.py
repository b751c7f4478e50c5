"""Tests of complete gateways that exchange a competition's files, with the real contracts and stores."""

import json
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from devnet.parts.anvil import Anvil
from services.gateway.files.catalog import ChainCatalog
from services.gateway.files.settings import FileSettings
from tests.kit.chain.holdout import GUARANTEED, make_prize_params, open_competition
from tests.kit.chain.market import IMPROVED, SALT, TestMarket, Verdict, make_params
from tests.kit.chain.pruned_node import serve_pruned
from tests.kit.gateway_files import FakePeers, MemoryBlocks
from tests.kit.gateway_sites import GatewaySite, open_sites
from tests.kit.scoring.artefacts import SQUARE, square_parameters
from tests.kit.simnet.evaluator import evaluate
from tests.kit.waiting import until
from zarathustra.chain.holdout import HoldoutContract
from zarathustra.core.competition import Ending, Phase
from zarathustra.core.errors import Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.retention import Tier
from zarathustra.core.types import ProjectId
from zarathustra.formats.evaluators.holdout import FORMAT, MIN_ROWS
from zarathustra.operator.assessment import Assessor, give_up, is_withheld
from zarathustra.operator.own_gateway import OwnGateway
from zarathustra.store.cid import Codec, compute_block_id, parse_cid
from zarathustra.store.endpoints import gateway_endpoint
from zarathustra.store.fetch import Fetcher
from zarathustra.store.node import Node
from zarathustra.store.unixfs import CHUNK_BYTES, compute_cid
from zarathustra.store.writer import Writer

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

TEST_SET, TRAINING, TOKENIZER = b"test" * CHUNK_BYTES, b"train" * CHUNK_BYTES, b"a tokenizer"
BASELINE, MODEL, REPORT = square_parameters(noise=0.5), square_parameters(), b"a report"
PREPROCESSING = json.dumps({"words": "w" * CHUNK_BYTES, "later": [{"tokenizer": compute_cid(TOKENIZER)}]}).encode()
METADATA = json.dumps({"links": {"preprocessing": f"ipfs://{compute_cid(PREPROCESSING)}"}}).encode()
EVALUATOR = json.dumps(
    {"format": FORMAT, "holdout": {"rows": MIN_ROWS, "codec": "dag-pb"}, "data": {"cid": compute_cid(TRAINING)}}
).encode()
PUBLISHED = (SQUARE, EVALUATOR, BASELINE, METADATA, PREPROCESSING, TOKENIZER, TRAINING)
SUBMISSIONS = f"/v1/projects/1/submissions?cid={compute_cid(MODEL)}&salt=0x{SALT.hex()}"


async def wait_until_kept(site: GatewaySite, files: Collection[bytes]) -> None:
    async def is_kept() -> bool:
        pins = await site.list_pins()
        return all(pins.get(cid, "").endswith("/competition") for cid in cids)

    cids = list(map(compute_cid, files))
    await until(is_kept)


async def assert_held_in_secret(site: GatewaySite, content: bytes) -> None:
    cid = compute_cid(content)
    assert await site.call(f"/v1/files/{cid}") == (200, {"bytes": len(content), "public": False})
    assert (await site.call(f"/ipfs/{cid}?format=raw"))[0] == 404


async def test_competition_needs_no_ipfs_node_and_its_winner_outlives_a_destroyed_site(
    market: TestMarket, anvil: Anvil, tmp_path: Path
) -> None:
    async with open_sites(market, anvil.url, tmp_path) as sites:
        first, second, third = sites[:3]
        for content in PUBLISHED:
            assert await first.call("/v1/files?competition=1", content) == (201, {"cid": compute_cid(content)})
        await first.collect_garbage()
        await assert_held_in_secret(first, TRAINING)

        cids = {"architecture_cid": SQUARE, "evaluator_cid": EVALUATOR, "parameters_cid": BASELINE}
        params = make_prize_params(metadata_cid=compute_cid(METADATA), **{k: compute_cid(v) for k, v in cids.items()})
        digest = parse_cid(compute_cid(TEST_SET)).digest
        competition = await open_competition(market, params, digest=digest, guaranteed=GUARANTEED)
        await competition.register(market.contributor, compute_cid(MODEL))
        for site in sites:
            await wait_until_kept(site, PUBLISHED)

        for path, content in (("/v1/projects/1/test-set", TEST_SET), (SUBMISSIONS, MODEL)):
            assert (await second.call(path, content))[1]["reason"] == "wrong_phase"
        await competition.skip_to((await competition.fetch()).release_from)
        assert (await second.call("/v1/projects/1/test-set", TEST_SET))[0] == 201
        await assert_held_in_secret(second, TEST_SET)
        await competition.release()
        await competition.claim(market.contributor, compute_cid(MODEL), 40_000)
        await competition.end_claim_period()
        assert (await second.call("/v1/projects/1/submissions", MODEL))[1]["reason"] == "wrong_phase"
        assert (await second.call(SUBMISSIONS, BASELINE))[1]["reason"] == "cid_mismatch"
        assert (await second.call(SUBMISSIONS, MODEL))[0] == 201
        await assert_held_in_secret(second, MODEL)

        await competition.enter(market.contributor, compute_cid(MODEL))
        await Writer(second.store_url, source=market.artefacts).add(REPORT, is_pinned=False)  # as a performer does
        await market.certify(replace(IMPROVED, report_cid=compute_cid(REPORT)))
        await HoldoutContract(market.owner, market.deployment).send_if_due("settle", ProjectId(1))
        everything = (*PUBLISHED, TEST_SET, MODEL, REPORT)
        await wait_until_kept(third, everything)

        await first.stop()
        await second.stop()
        async with serve_pruned(anvil.url, await market.tasks.fetch_block_number()) as pruned:
            first.rpc_url = pruned.url  # so the CIDs, too, must come from the peers
            await first.start("empty")
            await wait_until_kept(first, everything)
            for site in sites:
                await site.stop()
            await first.start("empty")  # a restart without peers or logs
            assert (await first.call("/v1/projects/1/test-set", TEST_SET))[0] == 201
        await first.collect_garbage()
        async with Fetcher([gateway_endpoint(first.url)]) as user:
            assert [await user.fetch(compute_cid(one), max_bytes=len(one)) for one in everything] == list(everything)
        assert (await first.call("/metrics"))[0] == 404


async def test_gateway_reports_absence_only_with_enough_stake(
    market: TestMarket, anvil: Anvil, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def is_absent() -> bool:
        with pytest.raises(Retry) as raised:
            await source.prepare(compute_cid(MODEL), max_bytes=len(MODEL))
        return raised.value.details["is_absent"]

    async def is_delivered() -> bool:
        with suppress(Retry):  # on a loaded machine, a peer can miss the timeout of a lookup
            return await source.fetch(compute_cid(TRAINING), max_bytes=len(TRAINING)) == TRAINING
        return False

    async def is_public() -> bool:
        return bool((await sites[1].call(f"/v1/files/{compute_cid(TRAINING)}"))[1]["public"])

    # Only unpaid uploads have room, so nothing is replicated.
    monkeypatch.setattr(FileSettings, "budgets", dict.fromkeys(Tier, 0))
    async with (
        open_sites(market, anvil.url, tmp_path) as sites,
        Node(sites[0].store_url) as store,
        OwnGateway(sites[0].private_url, store) as source,
    ):
        status, problem = await sites[1].call("/v1/files?bytes=1&competition=1")
        assert (status, problem["reason"]) == (503, "store_full")
        await sites[1].call("/v1/files", TRAINING)
        await market.owner_market.create_project(replace(make_params(), parameters_cid=compute_cid(TRAINING)))
        await until(is_public)
        await source.probe()
        await until(is_delivered)

        await until(is_absent)
        for site in sites[1:]:
            await site.stop()
        assert await is_absent() is False


async def judge(market: TestMarket, site: GatewaySite) -> Code:
    """Return the result that a site's performer proposes for the open task, once it has looked for long enough."""
    task, codes = await market.open_task(), list[Code]()
    seed = market.deployment.derive_seed(task, await market.tasks.fetch_seed_header(task.seed_block))

    async def has_result() -> bool:
        try:
            codes.append((await Assessor(source, evaluate).assess(task, seed, gives_up_on_challenger=True)).scores.code)
        except Retry as error:
            if is_withheld(task, error):
                codes.append(give_up(task, seed, error.reason).scores.code)
        return bool(codes)

    async with Node(site.store_url) as store, OwnGateway(site.private_url, store) as source:
        await until(has_result)
    return codes[0]


async def test_all_sites_agree_on_an_unusable_test_set(market: TestMarket, anvil: Anvil, tmp_path: Path) -> None:
    async def is_shared() -> bool:
        return all([(await site.call(f"/v1/files/{test_set.cid}"))[0] == 206 for site in sites[:2]])

    malformed = b"no dag-pb"  # a store finds a block by its hash, whatever the codec of the upload was
    test_set = compute_block_id(Codec.DAG_PB, malformed)
    async with open_sites(market, anvil.url, tmp_path) as sites:
        cids = {"architecture_cid": SQUARE, "evaluator_cid": EVALUATOR, "parameters_cid": BASELINE}
        for content in cids.values():
            await sites[0].call("/v1/files?competition=1", content)
        params = make_prize_params(**{name: compute_cid(content) for name, content in cids.items()})
        competition = await open_competition(market, params, digest=test_set.digest, guaranteed=GUARANTEED)
        await competition.register(market.contributor, compute_cid(MODEL))
        for site in sites:
            await wait_until_kept(site, cids.values())

        await competition.release(passes_check=False)
        projects = ChainCatalog(market.rpc, market.deployment, MemoryBlocks(), FakePeers())
        task = await market.open_task()
        await projects.refresh()
        history = projects.projects[competition.project_id]
        assert [history.is_task_half_over(head) for head in (task.seed_block, task.deadline)] == [False, True]
        assert {await judge(market, site) for site in sites} == {Code.UNAVAILABLE}
        await market.certify(Verdict(Code.UNAVAILABLE, 0, 0))
        await HoldoutContract(market.owner, market.deployment).send_if_due("settle", competition.project_id)
        assert (await competition.fetch()).phase is Phase.AWAITING_TEST_SET

        for site in sites[:2]:
            await site.call("/v1/files", malformed)
        await competition.release(passes_check=False)
        await until(is_shared)
        assert {await judge(market, site) for site in sites} == {Code.EVALUATOR_FAILED}
        await market.certify(Verdict(Code.EVALUATOR_FAILED, 0, 0))
        await HoldoutContract(market.owner, market.deployment).send_if_due("settle", competition.project_id)
        assert (await competition.fetch()).details.ending is Ending.UNUSABLE
