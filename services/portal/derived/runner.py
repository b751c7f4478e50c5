"""Computes data previews and converted downloads in a worker process, from a project's files, and caches them."""

import asyncio
import os
import sys
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final

import msgspec

from services.portal.api.cache import SingleFlightCache
from services.portal.derived.schema import REJECTED, Job, Output
from services.portal.schemas import Project
from services.portal.sealed_models import require_champion_key
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.formats.evaluators.holdout import find_test_set_cid
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES, MAX_EVALUATOR_BYTES
from zarathustra.formats.metadata import DatasetInfo
from zarathustra.formats.named_file import find_named_cid
from zarathustra.formats.preprocessing import MAX_BYTES as MAX_PREPROCESSING_BYTES
from zarathustra.formats.preprocessing.attachments import DATA_ARCHIVE, SAMPLE_SUBMISSION, SENTENCE_TABLE
from zarathustra.formats.sealed_model import open_model
from zarathustra.runtime.rate_limits.fair_semaphore import FairSemaphore
from zarathustra.runtime.rate_limits.per_client import ConcurrencyLimiter, name_site
from zarathustra.store.port import ArtefactSource

MAX_MODEL_BYTES: Final = 32 * 1024 * 1024  # with its base; an export needs about ten times as much memory
MAX_PREVIEWS: Final = 64  # cached, each up to 1 MiB
MAX_FILES: Final = 2  # cached, each up to 65 MiB
MAX_JOBS: Final = 3  # that one client has waiting
WORKER_SECONDS: Final = 120.0  # the worker's own limit counts only CPU time
TOO_LARGE: Final = f"it is larger than the website's limit of {MAX_MODEL_BYTES >> 20} MiB"
FAILED: Final = "the files are malformed, or need more memory or time than the website allows"
# The worker gets no secrets. One thread and the system's allocator keep its memory use predictable.
ENVIRONMENT: Final = {"OPENBLAS_NUM_THREADS": "1", "OMP_NUM_THREADS": "1", "ARROW_DEFAULT_MEMORY_POOL": "system"}


@dataclass(frozen=True)
class Refusal:
    """The reason why a preview or download cannot be computed. It is cached, because IPFS files never change."""

    why: str


@dataclass(frozen=True)
class _Request:
    """The inputs of a preview or converted download, which are also its cache key.

    If a project published no preprocessing file, `recovered` holds one that was reconstructed from the column formulas
    in the project's description.
    """

    output: Output
    architecture_cid: str
    evaluator_cid: str
    preprocessing_cid: str | None
    content_cid: str | None
    test_set_digest: str | None
    recovered: bytes
    dataset: DatasetInfo
    attachment_cid: str | None = None
    sample_cid: str | None = None
    model_key: bytes | None = None


class Runner:
    """Computes previews and converted downloads in one worker process at a time, and serves clients round-robin."""

    def __init__(self, artefacts: ArtefactSource) -> None:
        self._artefacts = artefacts
        self._worker = FairSemaphore(1)
        self._jobs = ConcurrencyLimiter(MAX_JOBS)
        self._previews = SingleFlightCache[_Request, bytes | Refusal](MAX_PREVIEWS)
        self._files = SingleFlightCache[_Request, bytes | Refusal](MAX_FILES)

    def clear(self) -> None:
        """Drop all cached results."""
        self._previews.clear()
        self._files.clear()

    async def compute(
        self, output: Output, project: Project, *, client: str, recovered: bytes = b""
    ) -> bytes | Refusal:
        """Return a preview or converted download, from the cache if possible.

        The computation continues if the caller is cancelled.

        Raises Retry if a file cannot be fetched now, and Invalid(TOO_MANY_REQUESTS).
        """
        attached = project.data_files.attachments if project.data_files and output is Output.PREVIEW else {}
        request = _Request(
            output,
            project.terms.architecture_cid,
            project.terms.evaluator_cid,
            project.about.preprocessing_cid if project.about else None,
            project.champion_cid if output is Output.ONNX else project.measure.data_cid if project.measure else None,
            project.competition.test_set_digest if project.competition and output is Output.TEST_CSV else None,
            recovered,
            project.about.dataset if project.about else DatasetInfo(),
            attached.get(DATA_ARCHIVE) or attached.get(SENTENCE_TABLE),
            attached.get(SAMPLE_SUBMISSION),
            require_champion_key(project) if output is Output.ONNX else None,
        )
        cache = self._previews if output is Output.PREVIEW else self._files
        return await cache.get(request, partial(self._compute, request, client))

    async def _compute(self, request: _Request, client: str) -> bytes | Refusal:
        with self._jobs.hold(client):
            try:
                # Before taking the worker: an owner can serve its files slowly.
                files = await self._download_to_node(request)
                async with self._worker.take(1, name_site(client)), asyncio.timeout(WORKER_SECONDS):
                    return await run_worker(await self._fetch_job(request, files))
            except Invalid as error:
                is_model = request.output is Output.ONNX and error.reason is Reason.OVERSIZE
                return Refusal(TOO_LARGE if is_model else error.message)
            except TimeoutError as error:
                raise Retry(Reason.UNAVAILABLE, "the project's files took too long to process") from error

    async def _download_to_node(self, request: _Request) -> Mapping[str, tuple[str, int]]:
        """Have the IPFS node fetch the files. Return the CID and size of each, by its field in `Job`."""
        content_cid = request.content_cid
        if request.test_set_digest:
            evaluator = await self._artefacts.fetch(request.evaluator_cid, max_bytes=MAX_EVALUATOR_BYTES)
            content_cid = find_test_set_cid(evaluator, bytes.fromhex(request.test_set_digest[2:]))
        wanted = {
            "architecture": (request.architecture_cid, MAX_ARCHITECTURE_BYTES),
            "evaluator": (request.evaluator_cid, MAX_EVALUATOR_BYTES),
            "preprocessing": (request.preprocessing_cid, MAX_PREPROCESSING_BYTES),
            "content": (content_cid, MAX_MODEL_BYTES if request.output is Output.ONNX else MAX_DATA_BYTES),
        }
        files = {
            name: (cid, await self._artefacts.prepare(cid, max_bytes=limit))
            for name, (cid, limit) in wanted.items()
            if cid
        }
        for name, cid in (("attachment", request.attachment_cid), ("sample", request.sample_cid)):
            with suppress(Invalid):  # the preview does without a file that is too large
                files |= {name: (cid, await self._artefacts.prepare(cid, max_bytes=MAX_DATA_BYTES))} if cid else {}
        if request.output is Output.ONNX:
            architecture = await self._artefacts.fetch(request.architecture_cid, max_bytes=MAX_ARCHITECTURE_BYTES)
            if base := find_named_cid(architecture):
                files["base"] = (
                    base,
                    await self._artefacts.prepare(base, max_bytes=MAX_MODEL_BYTES - files["content"][1]),
                )
        return files

    async def _fetch_job(self, request: _Request, files: Mapping[str, tuple[str, int]]) -> bytes:
        contents = {name: await self._artefacts.fetch(cid, max_bytes=size) for name, (cid, size) in files.items()}
        if request.model_key is not None:
            contents["content"] = await asyncio.to_thread(open_model, contents["content"], request.model_key)
        contents.setdefault("preprocessing", request.recovered)
        job = Job(request.output, is_approximate=bool(request.recovered), dataset=request.dataset, **contents)
        return msgspec.msgpack.encode(job)


async def run_worker(job: bytes) -> bytes | Refusal:
    """Run an encoded `Job` in a new process, which is killed if the caller is cancelled."""
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-P",
        "-m",
        "services.portal.derived.worker",
        env={**ENVIRONMENT, "PYTHONPATH": os.pathsep.join(sys.path)},
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.DEVNULL,
    )
    try:
        output, _ = await process.communicate(job)
    finally:
        if process.returncode is None:
            process.kill()
            await process.wait()
    if process.returncode == 0:
        return output
    return Refusal(output.decode() if process.returncode == REJECTED else FAILED)
