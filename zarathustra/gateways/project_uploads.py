"""Uploads a project's models and test set to the operators: to their gateways, or to a shared upload service."""

import asyncio
import math
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final, Protocol

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, ProjectId
from zarathustra.gateways.pool import GatewayPool
from zarathustra.gateways.replication import Replicas
from zarathustra.gateways.uploads import GatewayUploader, Upload
from zarathustra.store.unixfs import CHUNK_BYTES, compute_cid

SLOWEST_BYTES_PER_SECOND: Final = 4_096  # if this is fast enough, the link is not measured


class Fallback(Protocol):
    """The destination for operators without a gateway; see `upload_service`."""

    async def probe(self, length: int, *, is_metered: bool) -> None: ...

    async def put(self, parameters: bytes, cid: Cid, *, salt: bytes) -> None: ...

    async def put_test_set(self, test_set: bytes) -> None: ...


class ProjectUploads:
    """Uploads for one project. The caller decides when a file may leave this machine. Every method is safe to repeat.

    `service` is an upload service that operators without a gateway read from. It gets a copy while there are such
    operators, and must accept it if no quorum can form without them. It is sufficient if too few gateways accept a
    file. Methods raise Retry(DROP_BOX_FAILED) on failure, and Invalid(NO_DROP_BOX) if there is neither a gateway nor a
    service.
    """

    def __init__(self, pool: GatewayPool | None, project_id: ProjectId, service: Fallback | None = None) -> None:
        self._pool = pool
        self._path = f"/v1/projects/{project_id}"
        self._service = service

    async def probe(self, length: int, *, is_metered: bool = True, seconds: float = math.inf) -> None:
        """Check that a model of `length` bytes would be accepted now, and that this link can send it in `seconds`.

        Without `is_metered`, hourly quotas are ignored. An attacker can use them up, but they do not apply to a claim.
        """

        async def ask(gateways: GatewayUploader) -> Replicas:
            replicas = await gateways.probe(self._path, length, is_metered=is_metered)
            is_doubtful = length > max(CHUNK_BYTES, seconds * SLOWEST_BYTES_PER_SECOND)
            if is_doubtful and (needed := await gateways.estimate_seconds(replicas.holders, length)) > seconds:
                why = (
                    f"your connection needs about {needed:.0f} s for the upload, and the project gives {seconds:.0f} s"
                )
                raise Retry(Reason.DROP_BOX_FAILED, why)
            return replicas

        await self._deliver("an entry of this size", ask, lambda one: one.probe(length, is_metered=is_metered))

    async def put_model(self, content: bytes, *, salt: bytes = b"") -> None:
        """Upload a model in its turn. The `salt` proves that it is the next one, which a competition requires."""
        upload = await self._build_model_upload(content, salt)
        await self._deliver(
            "the entry", lambda gateways: gateways.put(upload), lambda one: one.put(content, upload.cid, salt=salt)
        )

    async def restore_model(self, content: bytes, *, salt: bytes = b"") -> None:
        """Check that a fresh sample of gateways serves a revealed model, and upload it to those that lack it."""
        if self._pool is not None and (await self._pool.fetch_directory()).peers:
            upload = await self._build_model_upload(content, salt)
            (await GatewayUploader(self._pool).restore([upload])).require_enough("the entry")

    async def put_test_set(self, content: bytes) -> None:
        """Upload a competition's test set, once it may be released."""
        upload = Upload(content, await _compute_cid(content), f"{self._path}/test-set")
        await self._deliver(
            "the test set", lambda gateways: gateways.put(upload), lambda one: one.put_test_set(content)
        )

    async def _build_model_upload(self, content: bytes, salt: bytes) -> Upload:
        cid = await _compute_cid(content)
        return Upload(
            content, cid, f"{self._path}/submissions", {"cid": cid, "salt": f"0x{salt.hex()}"} if salt else {}
        )

    async def _deliver(
        self,
        what: str,
        to_gateways: Callable[[GatewayUploader], Awaitable[Replicas]],
        to_service: Callable[[Fallback], Awaitable[None]],
    ) -> None:
        if self._pool is None or not (directory := await self._pool.fetch_directory()).peers:
            if self._service is None:
                raise Invalid(Reason.NO_DROP_BOX, "no operator has published a gateway, and there is no upload service")
            await to_service(self._service)
            return
        replicas = await to_gateways(GatewayUploader(self._pool))
        if self._service is None:
            replicas.require_enough(what)
        elif not replicas.is_enough or directory.needs_upload_service:
            await to_service(self._service)
        elif directory.unlisted_stake:
            with suppress(Retry):
                await to_service(self._service)


async def _compute_cid(content: bytes) -> Cid:
    return await asyncio.to_thread(compute_cid, content)  # a model can be 256 MiB, and the relayer serves others
