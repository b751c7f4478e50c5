"""Tests for the portal's pages and API over HTTP."""

import asyncio
import json
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from pathlib import Path

import msgspec
import pytest
from aiohttp import StreamReader

from services.portal.api.accounts import build_account_endpoints
from services.portal.api.endpoints import ENDPOINTS
from services.portal.downloads import MAX_FILES, NEW_RECEIPTS
from services.portal.pages.render import build_static_url
from services.portal.schemas import Health, Page, Project, SubmissionStory
from services.portal.wiring import MAX_STREAMS
from tests.kit.chain.deployment import DEPLOYMENT, build_record
from tests.kit.portal.market import CONTRIBUTOR, MarketChain, enter, find_task, name_operator, publish, register
from tests.kit.portal.site import Site, open_site
from tests.kit.scoring.artefacts import SQUARE, evaluator
from tests.kit.scoring.holdout import holdout_evaluator
from tests.kit.scoring.open_models import open_architecture
from tests.kit.waiting import until
from zarathustra.core.errors import Retry
from zarathustra.core.events import GateNamed
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlockNumber, ProjectId
from zarathustra.store.cid import BlockId
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import CHUNK_BYTES, compute_cid

HOSTILE = "\"><script>alert('x')</script>"
METADATA = {
    "format": "metadata/1",
    "title": HOSTILE,
    "description": "{{ 7 * 7 }} <img src=x onerror=alert(1)>",
    "tags": [HOSTILE],
    "links": {HOSTILE: "https://example.org/"},
}
PATHS = {
    "{project}": "1",
    "{submission}": "1",
    "{operator}": "0x" + name_operator(0).hex(),
    "{task}": "0x" + find_task(1, 1).hex(),
    "{account}": "0x" + CONTRIBUTOR.hex(),
}


@pytest.fixture
def chain() -> MarketChain:
    chain = MarketChain()
    chain.mine(register(name_operator(0)), *publish(architecture_cid=compute_cid(SQUARE)))
    chain.mine(*enter(1, 1, Outcome.IMPROVED, 700_000, parameters_cid=HOSTILE))
    return chain


@pytest.fixture
async def site(tmp_path: Path, chain: MarketChain) -> AsyncIterator[Site]:
    store = MemoryStore()
    await store.add(SQUARE)
    async with open_site(tmp_path, chain, store=store) as opened:
        await opened.wait_for("/v1/projects", '"champion_index":1')
        await opened.wait_for("/v1/projects/1/parameters", "tensors")
        yield opened


def fill(path: str) -> str:
    for name, value in PATHS.items():
        path = path.replace(name, value)
    return f"/v1/{path}"


async def test_every_endpoint_matches_the_openapi_document(site: Site) -> None:
    for endpoint in ENDPOINTS:
        status, headers, body = await site.ask(fill(endpoint.path))
        assert status == 200, body
        assert headers["Content-Type"].startswith(endpoint.content_type)
        assert body if endpoint.answer is str else msgspec.json.decode(body, type=endpoint.answer)
        assert headers["Access-Control-Allow-Origin"] == "*"
    _, _, document = await site.ask("/v1/openapi.json")
    assert json.loads(document)["paths"].keys() == {
        *(f"/v1/{one.path}" for one in ENDPOINTS),
        *(f"/v1/{one.path}" for one in build_account_endpoints(DEPLOYMENT)),
        "/v1/health",
        "/v1/status",
        "/v1/restaking",
        "/v1/projects/{project}/updates",
        "/v1/projects/{project}/write-up",
        "/v1/projects/{project}/ranking",
        "/v1/projects/{project}/ranking.csv",
        "/v1/projects/{project}/public-leaderboard",
        "/v1/projects/{project}/entries/{account}",
        "/v1/events",
    }
    _, _, health = await site.ask("/v1/health")
    assert msgspec.json.decode(health, type=Health).is_ready


async def test_matching_etag_returns_not_modified(site: Site) -> None:
    _, headers, _ = await site.ask("/v1/projects/1")
    assert (await site.ask("/v1/projects/1", headers={"If-None-Match": headers["ETag"]}))[::2] == (304, b"")


async def test_large_response_closes_the_connection(site):
    _, headers, _ = await site.ask("/v1/openapi.json")
    assert headers["Connection"] == "close"


async def test_static_file_url_of_another_release_is_not_cached(site: Site) -> None:
    """During a rolling upgrade, a browser could otherwise cache the old script for a year under the new URL."""
    own = await site.ask(build_static_url("portal.js"))
    other = await site.ask("/static/0123456789ab/portal.js")
    assert (own[1]["Cache-Control"], other[1]["Cache-Control"]) == ("public, max-age=31536000, immutable", "no-store")
    assert own[2] == other[2]


@pytest.mark.parametrize(
    ("path", "status", "reason"),
    [
        ("/v1/projects/9", 404, "not_found"),
        ("/v1/projects/1/submissions/9", 404, "not_found"),
        ("/v1/nothing", 404, "not_found"),
        ("/v1/projects/x", 400, "bad_argument"),
        ("/v1/projects/99999999999999999999", 400, "bad_argument"),
        ("/v1/projects?limit=0", 400, "bad_argument"),
        ("/v1/projects?after=1_2", 400, "bad_argument"),
        ("/v1/projects?sort=score", 400, "bad_argument"),
        ("/v1/operators?after=zz", 400, "bad_argument"),
        ("/v1/tasks/0x12", 400, "bad_argument"),
        ("/v1/events?after=-1", 400, "bad_argument"),
    ],
)
async def test_invalid_api_request_returns_problem_json_with_a_reason(
    site: Site, path: str, status: int, reason: str
) -> None:
    found, headers, body = await site.ask(path)
    assert (found, headers["Content-Type"]) == (status, "application/problem+json; charset=utf-8")
    assert json.loads(body)["reason"] == reason


async def test_shared_link_with_tracking_parameters_shows_the_same_page(site: Site) -> None:
    for path, text in {"/?text=nothing&": b"0 found", "/?": b"1 open", "/projects/1/enter?": b"Enter"}.items():
        status, _, body = await site.ask(f"{path}utm_source=news&fbclid={'x' * 500}")
        assert (status, text in body, b"fbclid" in body) == (200, True, False), path


async def test_home_page_explains_its_order_once_prizes_have_several_currencies(site: Site, chain: MarketChain) -> None:
    await site.wait_for("/", "the highest prize first")
    chain.records.clear()
    chain.mine(*publish(2, token=bytes([5]) * 20))
    site.publish(chain.records)
    assert b"the highest prize first" not in await site.wait_for("/", "sorted within each currency, ETH first")


async def test_api_rejects_all_methods_except_reads(site: Site) -> None:
    for method in ("post", "put", "delete", "patch"):
        async with site.session.request(method, f"{site.url}/v1/projects/1", data=b"{}") as response:
            assert response.status == 405


async def test_pages_escape_malicious_text(tmp_path: Path, chain: MarketChain) -> None:
    async with open_site(tmp_path, chain) as site:
        cid = await site.store.add(json.dumps(METADATA).encode())
        chain.records.clear()
        chain.mine(*publish(2, metadata_cid=cid))
        site.publish(chain.records)
        page = await site.wait_for("/projects/2", "alert(&#39;x&#39;)")
        story = await site.wait_for("/projects/1/submissions/1", "improved")
        _, headers, _ = await site.ask("/projects/2")
    for body in (page, story):
        assert b"<script>alert" not in body
        assert b"<img src=x" not in body
    assert b"{{ 7 * 7 }}" in page
    assert "unsafe-inline" not in headers["Content-Security-Policy"]


PYTHON = b"def evaluate(model, rng):\n    return 0.0\n"
PYTHON_WITH_DATA = b'DATA = "%s"\ndef evaluate(model, rng, data):\n    return 0.0\n' % compute_cid(b"rows").encode()
ROWS = {key: value for key, value in json.loads(holdout_evaluator("accuracy")).items() if key != "holdout"}
PUBLIC_ROWS = json.dumps({**ROWS, "format": "evaluator/1", "samples": 16}).encode()


async def test_open_architecture_pages_show_ceilings_and_errors_in_the_targets_unit(tmp_path: Path) -> None:
    chain, store = MarketChain(), MemoryStore()
    files = {"architecture_cid": open_architecture(scale=80_000), "evaluator_cid": evaluator(metric="mae")}
    chain.mine(*publish(**{name: await store.add(content) for name, content in files.items()}))
    async with open_site(tmp_path, chain, store=store) as site:
        await site.wait_for("/v1/projects/1/parameters", '"Trees"')
        await site.wait_for("/v1/projects/1", '"factor":-80000')
        assert b"20,000,000" in (await site.ask("/projects/1/rules"))[2]
        assert b"up to 16 MiB and 20,000,000 work" in (await site.ask("/projects/1/brief.md"))[2]


async def test_pages_state_the_source_of_every_kind_of_test_data(tmp_path: Path) -> None:
    kinds = [  # (evaluator, has a gate, expected API value, expected page text)
        (evaluator(), False, "GENERATED", "Generated for each submission"),
        (evaluator(), True, "GENERATED", "Generated for each submission"),  # this gate only controls timing
        (PYTHON, False, "GENERATED", "Generated by the owner"),
        (PUBLIC_ROWS, False, "PUBLIC", "Contributors can memorize them"),
        (PUBLIC_ROWS, True, "GATE", "Named for each submission by the project"),
        (PYTHON_WITH_DATA, False, "UNKNOWN", "Python code decides"),
    ]
    chain, store = MarketChain(), MemoryStore()
    for number, (content, has_gate, *_) in enumerate(kinds, start=1):
        chain.mine(*publish(number, evaluator_cid=await store.add(content)))
        chain.mine([GateNamed(ProjectId(number), CONTRIBUTOR, BlockNumber(99))] if has_gate else [])
    async with open_site(tmp_path, chain, store=store) as site:
        for number, (*_, source, words) in enumerate(kinds, start=1):
            answer = await site.wait_for(f"/v1/projects/{number}", '"measure":{')
            assert json.loads(answer)["test_data"] == source
            assert words.encode() in (await site.ask(f"/projects/{number}"))[2]
        assert b"public test rows" in (await site.ask("/"))[2]
        assert b"700 public rows" in (await site.ask("/projects/4/brief.md"))[2]


async def test_unknown_url_returns_a_human_readable_page(site: Site) -> None:
    status, headers, body = await site.ask("/projects/9")
    assert (status, headers["Content-Type"]) == (404, "text/html; charset=utf-8")
    assert b"There is nothing here" in body


async def test_rate_limit_blocks_one_address_but_not_others_or_health_probes(
    tmp_path: Path, chain: MarketChain
) -> None:
    async with open_site(tmp_path, chain, requests_per_minute=2, client_address_header="X-Real-IP") as site:
        greedy, modest = {"X-Real-IP": "192.0.2.1"}, {"X-Real-IP": "192.0.2.2"}
        statuses = [(await site.ask("/v1/stats", headers=greedy))[0] for _ in range(3)]
        assert statuses == [200, 200, 429]
        assert (await site.ask("/v1/stats", headers=modest))[0] == 200
        assert (await site.ask("/livez", headers=greedy))[0] == 200


async def test_event_stream_resumes_where_a_reconnecting_client_stopped(site: Site, chain: MarketChain) -> None:
    _, _, body = await site.ask("/v1/tasks?limit=1")
    assert msgspec.json.decode(body, type=Page)
    async with site.session.get(f"{site.url}/v1/events", headers={"Last-Event-ID": "0"}) as stream:
        first = json.loads((await read_event(stream.content))["data"])
        chain.records.clear()
        chain.reorganise(1)
        site.publish(chain.records)
        while not (change := json.loads((await read_event(stream.content))["data"]))["is_retraction"]:
            assert change["sequence"] > first["sequence"]
    assert first["sequence"] == 1
    _, _, project = await site.ask("/v1/projects/1")
    _, _, story = await site.ask("/v1/projects/1/submissions/1")
    assert msgspec.json.decode(project, type=Project).champion_index == 0
    assert msgspec.json.decode(story, type=SubmissionStory).timeline[-1].stage != "settled"


async def test_one_address_holding_its_streams_does_not_block_others(tmp_path: Path, chain: MarketChain) -> None:
    async def follow(address: str) -> int:
        stream = await streams.enter_async_context(
            site.session.get(f"{site.url}/v1/events", headers={"X-Real-IP": address})
        )
        return stream.status

    async with open_site(tmp_path, chain, client_address_header="X-Real-IP") as site, AsyncExitStack() as streams:
        statuses = [await follow("192.0.2.1") for _ in range(MAX_STREAMS + 1)]
        assert statuses == [200] * MAX_STREAMS + [429]
        assert await follow("192.0.2.2") == 200


async def test_slow_file_requests_from_one_client_do_not_block_others(tmp_path: Path, chain: MarketChain) -> None:
    class SlowStore(MemoryStore):
        async def prepare(self, cid: str, *, max_bytes: int) -> int:
            if cid == compute_cid(SQUARE):
                return await super().prepare(cid, max_bytes=max_bytes)
            waiting.append(cid)
            return await never

    async def ask(project: int, reader: str) -> int:
        path = f"/projects/{project}/files/architecture.json"
        return (await site.ask(path, headers={"X-Real-IP": reader}))[0]

    waiting: list[str] = []
    never: asyncio.Future[int] = asyncio.get_running_loop().create_future()
    chain.mine(*publish(2))
    store = SlowStore()
    await store.add(SQUARE)
    async with open_site(tmp_path, chain, store=store, client_address_header="X-Real-IP") as site:
        await site.wait_for("/v1/projects", '"project_id":2')
        slow = [asyncio.create_task(ask(2, "192.0.2.1")) for _ in range(MAX_FILES)]
        await until(lambda: len(waiting) == MAX_FILES)
        assert await ask(2, "192.0.2.1") == 429
        assert await ask(1, "192.0.2.2") == 200
        never.cancel()
        await asyncio.gather(*slow, return_exceptions=True)


async def test_requests_for_a_receipt_that_the_node_lacks_are_rate_limited(tmp_path, chain):
    class Node:
        async def call(self, *_question, **_parse):
            raise Retry(Reason.RPC_ERROR, "no such transaction")

        @property
        def w3(self):
            raise Retry(Reason.RPC_ERROR, "no such contract")

    async with open_site(tmp_path, chain, rpc=Node(), record=build_record()) as site:
        await site.wait_for("/v1/projects", '"champion_index":1')
        path = "/projects/1/submissions/1/receipt.json"
        statuses = [(await site.ask(path))[0] for _ in range(NEW_RECEIPTS + 1)]
    assert statuses == [503] * NEW_RECEIPTS + [429]


async def test_unread_file_responses_are_not_held_in_memory(tmp_path: Path, chain: MarketChain) -> None:
    class CountingStore(MemoryStore):
        async def fetch_block(self, block_id: BlockId) -> bytes:
            fetched.append(block_id)
            return await super().fetch_block(block_id)

        async def prepare(self, cid: str, *, max_bytes: int) -> int:
            return len(await super().fetch(cid, max_bytes=max_bytes))

    fetched: list[BlockId] = []
    content = bytes(range(256)) * 65_536  # 16 MiB, more than the socket buffers hold
    store = CountingStore()
    chain.mine(*publish(2, architecture_cid=await store.add(content)))
    async with open_site(tmp_path, chain, store=store) as site:
        await site.wait_for("/v1/projects", '"project_id":2')
        path = "/projects/2/files/architecture.json"
        fetched.clear()
        async with site.session.get(site.url + path) as unread:
            assert unread.content_length == len(content)
            await asyncio.sleep(0)
            assert len(fetched) < len(content) // CHUNK_BYTES
        status, headers, body = await site.ask(path)
        assert (status, body) == (200, content)
        assert (await site.ask(path, headers={"If-None-Match": headers["ETag"]}))[0] == 304


async def read_event(content: StreamReader) -> dict[str, str]:
    lines = (await content.readuntil(b"\n\n")).decode().strip().split("\n")
    return dict(line.split(": ", 1) for line in lines)
