"""Tests of the upload service during a competition, with the real contracts and the embedded store."""

import json
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import aiohttp
import pytest

from services.gateway.handlers import Quotas
from tests.kit.chain.holdout import GUARANTEED, BareCompetition, make_prize_params, open_competition
from tests.kit.chain.market import SALT, TestMarket, Verdict, make_params
from tests.kit.drop_box import FREE, serve_drop_box
from tests.kit.scoring.artefacts import SQUARE, square_parameters
from tests.kit.store.stores import serve_store
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.project_history import KEPT_BLOCKS
from zarathustra.formats.evaluators.holdout import FORMAT, MIN_ROWS
from zarathustra.runtime.rate_limits.per_client import RateLimiter
from zarathustra.store.cid import parse_cid
from zarathustra.store.endpoints import rpc_endpoint
from zarathustra.store.fetch import Fetcher
from zarathustra.store.pin_names import format_pin_name
from zarathustra.store.unixfs import CHUNK_BYTES, compute_cid
from zarathustra.store.writer import NoSource, Writer

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

TEST_SET = b"the service compares hashes, and never parses rows"
MODEL, OTHER_MODEL = square_parameters(), square_parameters(noise=0.5)
PROOF = f"?cid={compute_cid(MODEL)}&salt=0x{SALT.hex()}"


@dataclass
class Site:
    """A competition, its upload service and the service's store."""

    competition: BareCompetition
    url: str
    store_url: str
    session: aiohttp.ClientSession

    async def post(self, path: str, body: bytes, *, project_id: int = 1) -> tuple[int, dict[str, Any]]:
        async with self.session.post(f"{self.url}/v1/projects/{project_id}/{path}", data=body) as response:
            return response.status, await response.json(content_type=None)

    async def probe(self, query: str) -> int:
        async with self.session.get(f"{self.url}/v1/projects/1{query}") as response:
            return response.status

    async def ask_store(self, command: str) -> Any:
        async with self.session.post(f"{self.store_url}/api/v0/{command}") as response:
            return json.loads(await response.text())


@asynccontextmanager
async def open_site(
    market: TestMarket, folder: Path, test_set: bytes = TEST_SET, quotas: Quotas = FREE
) -> AsyncIterator[Site]:
    named = parse_cid(compute_cid(test_set))
    evaluator = json.dumps({"format": FORMAT, "holdout": {"rows": MIN_ROWS, "codec": named.codec.label}}).encode()
    async with (
        serve_store(folder / "store") as store_url,
        aiohttp.ClientSession() as session,
        Fetcher([rpc_endpoint(store_url)]) as artefacts,
    ):
        writer = Writer(store_url, source=NoSource())
        params = replace(
            make_prize_params(), architecture_cid=await writer.add(SQUARE), evaluator_cid=await writer.add(evaluator)
        )
        competition = await open_competition(market, params, digest=named.digest, guaranteed=GUARANTEED)
        await competition.register(market.contributor, compute_cid(MODEL))
        async with serve_drop_box(market.rpc, market.deployment, artefacts, writer, quotas=quotas) as (url, _):
            yield Site(competition, url, store_url, session)


@pytest.mark.parametrize("test_set", [TEST_SET, bytes(CHUNK_BYTES + 1)], ids=["raw", "dag-pb"])
async def test_released_test_set_is_pinned_past_the_project_end_even_if_uploaded_twice(
    market: TestMarket, tmp_path: Path, test_set: bytes
) -> None:
    cid = compute_cid(test_set)
    async with open_site(market, tmp_path, test_set) as site:
        await site.competition.release()
        assert [await site.post("test-set", test_set) for _ in range(2)] == [(201, {"cid": cid})] * 2
        pins = (await site.ask_store("pin/ls?type=recursive&names=true"))["Keys"]
    assert pins[cid]["Name"] == format_pin_name(
        market.deployment.chain_id, make_prize_params().open_until + await market.reader.scale_blocks(KEPT_BLOCKS)
    )


async def test_sealed_test_set_is_accepted_from_the_release_time_on_and_during_its_check(
    market: TestMarket, tmp_path: Path
) -> None:
    stored = 201, {"cid": compute_cid(TEST_SET)}
    async with open_site(market, tmp_path) as site:
        state = await site.competition.fetch()
        await site.competition.skip_to(state.deadline)
        status, problem = await site.post("test-set", TEST_SET)
        assert (status, problem["detail"].startswith("The test set is hidden until")) == (400, True)

        await site.competition.skip_to(state.release_from)
        status, problem = await site.post("test-set", TEST_SET + b".")
        assert (status, problem["detail"].startswith("The file is not the test set that was sealed")) == (400, True)
        assert await site.post("test-set", TEST_SET) == stored
        assert compute_cid(TEST_SET) in (await site.ask_store("pin/ls?type=recursive"))["Keys"]

        await site.competition.release(passes_check=False)
        assert await site.post("test-set", TEST_SET) == stored


async def test_unexpected_test_set_is_not_stored(market: TestMarket, tmp_path: Path) -> None:
    async def refuse(body: bytes, project_id: int = 1) -> tuple[int, str]:
        status, problem = await site.post("test-set", body, project_id=project_id)
        return status, problem["detail"].partition(".")[0]

    async with open_site(market, tmp_path) as site:
        before = await site.ask_store("repo/stat")
        assert await refuse(TEST_SET) == (400, "The test set is not released: the phase is REGISTRATION")
        await market.owner_market.create_project(make_params())
        await market.certify(Verdict())
        await site.competition.release()
        assert await refuse(TEST_SET, 2) == (404, "The project has no hidden test set")
        assert await refuse(TEST_SET + b".") == (400, f"The file is not the released test set, {compute_cid(TEST_SET)}")
        assert (await refuse(bytes(MAX_DATA_BYTES + 1)))[0] == 413
        assert await site.ask_store("repo/stat") == before


async def test_only_the_current_claimant_can_upload_once_the_quota_runs_out(market: TestMarket, tmp_path: Path) -> None:
    quotas = replace(FREE, project_bytes=RateLimiter(len(MODEL)))
    async with open_site(market, tmp_path, quotas=quotas) as site:
        assert (await site.post("submissions", OTHER_MODEL))[0] == 201
        await site.competition.release()
        await site.competition.claim(market.contributor, compute_cid(MODEL), 50_000)
        assert (await site.post(f"submissions{PROOF}", MODEL))[0] == 429  # it is nobody's turn yet

        await site.competition.end_claim_period()
        for wrong in ("", PROOF[:-1] + "b", PROOF[:-1], PROOF[:-2], "?cid=x&salt=y"):
            assert (await site.post(f"submissions{wrong}", MODEL))[0] == 429
        assert (await site.post(f"submissions{PROOF}", OTHER_MODEL))[0] == 429
        assert [await site.probe(query) for query in ("", "?bytes=1", f"{PROOF}&bytes=1")] == [200, 429, 200]

        assert (await site.post(f"test-set{PROOF}", TEST_SET))[0] == 201
        assert await site.post(f"submissions{PROOF}", MODEL) == (201, {"cid": compute_cid(MODEL)})
        assert compute_cid(MODEL) in (await site.ask_store("pin/ls?type=recursive"))["Keys"]

        await site.competition.enter(market.contributor, compute_cid(MODEL))
        assert (await site.post(f"submissions{PROOF}", MODEL))[0] == 201
