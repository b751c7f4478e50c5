"""Connects a service to its RPC nodes, exports their metrics, and verifies the chain and the deployed contracts."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Any, Final
from urllib.parse import urlsplit

from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.deployments.fitness import validate_chain
from zarathustra.chain.deployments.wiring import validate_deployment
from zarathustra.chain.nodes.rpc import DEFAULT_TIMEOUT_S, HttpRpc
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.runtime.settings import Secret
from zarathustra.telemetry.avs_labels import AVS_NAME
from zarathustra.telemetry.metrics import Metrics

UNKNOWN_VERSION: Final = "unknown"
VERSION_TIMEOUT_S: Final = 2.0
VERSIONS_EVERY_S: Final = 3_600.0  # nodes are upgraded while the service runs
MAX_VERSION_LENGTH: Final = 64


@asynccontextmanager
async def open_nodes(
    urls: Secret, record: DeploymentRecord, metrics: Metrics, *, timeout_s: float = DEFAULT_TIMEOUT_S
) -> AsyncIterator[HttpRpc]:
    """Connect to the RPC nodes at the comma-separated `urls`, with failover in that order.

    Raises Invalid with BAD_SETTING if a node serves another chain, WRONG_DEPLOYMENT if the contracts do not match
    `record`, or UNFIT_CHAIN if the chain cannot supply seeds. Raises Retry with RPC_UNREACHABLE if no node responds, or
    RPC_ERROR if the node is behind.
    """
    seconds = metrics.histogram("rpc_request_seconds", "Latency of RPC requests", ["method", "host"])
    failures = metrics.counter("rpc_failures", "RPC requests that failed or got no response", ["method", "host"])
    eigen_seconds = metrics.histogram(
        "eigen_rpc_request_duration_seconds",
        "Latency of RPC requests, for AVS dashboards",
        ["avs_name", "method", "client_version"],
    )
    eigen_requests = metrics.counter(
        "eigen_rpc_request", "RPC requests, for AVS dashboards", ["avs_name", "method", "client_version"]
    )
    versions: dict[str, str] = {}

    def observe(method: str, host: str, duration_s: float, is_success: bool) -> None:
        seconds.labels(method=method, host=host).observe(duration_s)
        labels = {"avs_name": AVS_NAME, "method": method, "client_version": versions.get(host, UNKNOWN_VERSION)}
        eigen_seconds.labels(**labels).observe(duration_s)
        eigen_requests.labels(**labels).inc()
        if not is_success:
            failures.labels(method=method, host=host).inc()

    listed = urls.reveal_list()
    async with HttpRpc(listed, chain_id=record.chain_id, timeout_s=timeout_s, on_request=observe) as rpc:
        await validate_deployment(rpc, record)
        await validate_chain(rpc)
        watch = asyncio.create_task(_watch_versions(listed, record.chain_id, versions))
        try:
            yield rpc
        finally:
            watch.cancel()
            await asyncio.wait({watch})


async def _watch_versions(urls: Sequence[str], chain_id: int, versions: dict[str, str]) -> None:
    """Refresh the nodes' client versions periodically, for a metric label, until cancelled."""
    while True:
        await _learn_versions(urls, chain_id, versions)
        await asyncio.sleep(VERSIONS_EVERY_S)


async def _learn_versions(urls: Sequence[str], chain_id: int, versions: dict[str, str]) -> None:
    """Store each host's client version in `versions`. A host that does not respond keeps its previous entry."""
    found = await asyncio.gather(*(_fetch_version(url, chain_id) for url in urls))
    versions.update({str(urlsplit(url).hostname): version for url, version in zip(urls, found, strict=True) if version})


async def _fetch_version(url: str, chain_id: int) -> str | None:
    """Return a node's client version, such as `Geth/v1.16.7-stable`, or None if it does not respond."""
    try:
        async with HttpRpc([url], chain_id=chain_id, timeout_s=VERSION_TIMEOUT_S) as rpc:
            version: str = await rpc.call("web3_clientVersion", parse=parse_client_version)
            return version
    except (Retry, Invalid):  # a metric label must not stop the service
        return None


def parse_client_version(answer: Any) -> str:
    """Extract the name and version from a `web3_clientVersion` result. Raises Retry(RPC_ERROR) if it is malformed."""
    if not isinstance(answer, str) or not answer:
        raise Retry(Reason.RPC_ERROR, "parse client version", answer=repr(answer)[:80])
    return "/".join(answer.split("/")[:2])[:MAX_VERSION_LENGTH]
