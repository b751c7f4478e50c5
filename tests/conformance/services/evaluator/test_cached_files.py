"""Tests that assessors send a large file to the evaluator service once, and work with one that has no cache."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace

import pytest
from aiohttp import web

from services.evaluator.evaluation_queue import EvaluationQueue
from services.evaluator.handlers import build_cache_routes, build_evaluate_handler
from tests.kit.chain.fake import FakeChain, open_task
from tests.kit.scoring.artefacts import SQUARE, data_evaluator, square_request
from tests.kit.scoring.fake_models import Artefacts, ArtefactStore, ModelEvaluator, make_model
from tests.kit.scoring.open_models import open_architecture
from tests.kit.sealed_tasks import SealedChain, get_own_key
from tests.kit.signing.operators import make_keys, seal_operators
from zarathustra.core.errors import Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Seed
from zarathustra.operator.assessment import Assessment, Assessor
from zarathustra.operator.evaluator_client import EvaluatorClient
from zarathustra.operator.sealed_models import SealedModels
from zarathustra.runtime.http import serve_http
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid
from zarathustra.wire.evaluator import CACHED_FILES_PATH, MIN_CACHED_BYTES

DATA = bytes(4 * MIN_CACHED_BYTES)
CID = compute_cid(DATA)


class Site:
    """A task with a large data set, and an evaluator service with a fake scorer."""

    def __init__(self) -> None:
        self.store, self.scorer = MemoryStore(), ModelEvaluator()
        self.artefacts = ArtefactStore(self.store)
        self.queue = EvaluationQueue(lambda request, _: self.scorer.evaluate(request), max_waiting=1)
        self.files_route, self.evaluate_route = build_cache_routes(self.queue)

    @asynccontextmanager
    async def serve(self, *routes: web.RouteDef) -> AsyncIterator[None]:
        await self.store.add(DATA)
        artefacts = Artefacts(architecture=SQUARE, evaluator=data_evaluator(DATA))
        self.task = await open_task(FakeChain(seal_operators(make_keys(0))), self.store, artefacts)
        app = web.Application()
        app.add_routes([web.post("/evaluate", build_evaluate_handler(self.queue)), *routes])
        async with serve_http(app, "127.0.0.1:0") as port, EvaluatorClient(f"tcp:127.0.0.1:{port}") as self.client:
            yield

    async def assess(self, seed: int = 0, *, uses_cache: bool = True) -> Assessment:
        """Assess the task as a service that has just started."""
        assessor = Assessor(self.artefacts, self.client.evaluate, cache=self.client if uses_cache else None)
        return await assessor.assess(self.task, Seed(bytes([seed]) * 32), gives_up_on_challenger=False)


@pytest.fixture
async def site() -> AsyncIterator[Site]:
    site = Site()
    async with site.serve(site.files_route, site.evaluate_route):
        yield site


async def test_large_file_is_loaded_once_for_all_tasks_and_services(site: Site) -> None:
    for seed in (0, 0, 1, 1):
        assert (await site.assess(seed)).scores.code is Code.VALID
    assert site.artefacts.fetched.count(CID) == 1
    assert [request.data for request in site.scorer.requests] == [DATA, DATA]


async def test_sealed_model_is_cached_as_its_plaintext_and_checked_for_every_task(site: Site) -> None:
    keys, model = make_keys(0), make_model(900_000).replace(b"quality ", b"quality " + b" " * MIN_CACHED_BYTES)
    chain = SealedChain(keys)
    task = await open_task(chain, chain.files, Artefacts(architecture=open_architecture()))
    _, file = chain.offer(task.project_id, task.submission_index, model)
    task, store = await chain.set_challenger(task, file), ArtefactStore(chain.files)
    sealed = SealedModels(store, chain, get_own_key(keys))
    assessor = Assessor(store, site.client.evaluate, cache=site.client, sealed=sealed)

    async def assess(seed: int) -> Code:
        return (await assessor.assess(task, Seed(bytes([seed]) * 32), gives_up_on_challenger=False)).scores.code

    site.queue.files.add(compute_cid(file), file)  # as if somebody had revealed the file as a plain model
    assert [await assess(0), await assess(1)] == [Code.VALID, Code.VALID]
    assert store.fetched.count(task.input.challenger_cid) == 1
    assert compute_cid(model) in site.queue.files
    chain.offer(task.project_id, task.submission_index, b"another model")
    assert await assess(2) is Code.INVALID


async def test_plain_request_shares_the_result_but_leaves_no_file(site: Site) -> None:
    """A relayer sends private labels this way."""
    result = await site.assess(uses_cache=False)
    assert CID not in site.queue.files
    assert await site.assess() == result
    assert len(site.scorer.requests) == 1


async def test_result_is_not_shared_if_a_file_differs_or_is_in_another_field(site: Site) -> None:
    models = {"champion": Artefacts().champion, "challenger": Artefacts().challenger}
    for files in ({"data": DATA}, {"data": DATA + b"x"}, {"base": DATA}, {}):
        await site.client.evaluate_cached(square_request(**models, **files), {})
    assert len(site.scorer.requests) == 4


async def test_cached_file_is_still_missing_if_the_store_lacks_it(site: Site) -> None:
    await site.assess()
    site.artefacts.missing.add(CID)
    with pytest.raises(Retry, match="unavailable"):
        await site.assess(1)


async def test_cached_file_is_still_too_large_for_a_submission(site: Site) -> None:
    await site.assess()
    site.task = replace(site.task, input=replace(site.task.input, challenger_cid=CID))
    assert (await site.assess()).reason is Reason.OVERSIZE


@pytest.mark.parametrize("case", ["no answer", "evicted file"])
async def test_whole_request_is_sent_if_the_cache_fails(case: str) -> None:
    async def claim_data(_: web.Request) -> web.Response:
        return web.Response(text="data")

    site, claim = Site(), web.get(CACHED_FILES_PATH, claim_data)
    routes = {"no answer": [], "evicted file": [claim, site.evaluate_route]}
    async with site.serve(*routes[case]):
        assert (await site.assess()).scores.code is Code.VALID
    assert [request.data for request in site.scorer.requests] == [DATA]
