"""Installs, upgrades, rolls back, scales and removes the chart on a real API server while the network is in use."""

import asyncio
import base64
import json
import os
import time
from collections.abc import AsyncIterator, Coroutine
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import partial
from pathlib import Path
from statistics import median_low
from typing import Any

import pytest

from deploy.monitoring.dashboards import DASHBOARDS, SERVICES_DOWN
from devnet.bootstrap import FAUCET
from devnet.demo import TERMS
from devnet.example import load_artefacts
from devnet.parts.funding import fund_account
from devnet.parts.geth import find_geth
from devnet.running.ledger import fetch_events
from tests.kit.chain.geth import skip_without_geth
from tests.kit.helm import CHART, TESTNET, find, render, run_helm
from tests.kit.kubernetes.control_plane import POLL_SECONDS, Api, find_programs, run_control_plane, wait_until
from tests.kit.kubernetes.external_metrics import serve_external_metrics
from tests.kit.kubernetes.node import run_node
from tests.kit.kubernetes.programs import write_kafka
from tests.kit.kubernetes.prometheus import Prometheus, run_prometheus
from tests.kit.paths import ROOT
from tests.kit.publishing import publish_project
from tests.kit.released_code import TAG_0_8, extract_release_0_8
from tests.kit.signing.certificates import make_certificates
from zarathustra.chain.contract_releases import NEWEST
from zarathustra.chain.deployments.deployment import load_record
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.errors import Retry
from zarathustra.core.events import TaskOpened, TaskSubmitted
from zarathustra.core.project import market_of
from zarathustra.core.types import ProjectId
from zarathustra.sdk.network.client import Client, open_client
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, Network
from zarathustra.sdk.network.polling import wait_for_project_open
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey

NAMESPACE = "network"
SIGNERS = CHART / "ci" / "signer.yaml"
ON_FAKE_NODE = (
    "--set=settings.PEER_NETWORKS=127.77.0.0/16",  # the fake node's pods
    "--set=testnet.chain.blockSeconds=1",
    "--set=testnet.contributor=false",  # it would run again in each of a dozen revisions
)
VALUES = (
    f"--values={TESTNET}",
    f"--values={SIGNERS}",
    "--set=settings.SIGNER_CA_FILE.key=ca.crt",
    "--set=services.validator.replicas=1",
    *ON_FAKE_NODE,
)
GAP_SECONDS = 2.0  # pause between publishing two projects
BURST = 6  # concurrent projects, enough to exceed the lag target of one replica
SCALED = [f"net-{service}-{number}" for service in ("performer", "validator") for number in (1, 2, 3)]
SETTLE_SECONDS = 300.0
PATIENCE = "--timeout=9m"
LATE_BLOCKS = 10  # allowed extra 1 s blocks during a rollout; we saw 5, and a lost attempt costs 13
EMPTY = {  # panels that stay empty without failures, better models or fee claims
    "Missed votes in the last hour",
    "Missed attempts in the last hour",
    "Retries in the last hour",
    "Dead letters in the last hour",
    "Attempts without a quorum in the last hour",
    "Faults of operators in the last hour",
    "Improved models in the last hour",
    "Payments in the last hour",
    "Claimed fees",
}


@pytest.mark.slow
async def test_testnet_keeps_settling_through_install_upgrade_and_scaling(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    programs = find_programs()
    skip_without_geth()
    monkeypatch.setenv("PATH", str(find_geth().parent), prepend=os.pathsep)
    write_kafka(tmp_path / "opt")
    monitor = find(render(TESTNET, CHART / "ci" / "monitoring.yaml"), "ServiceMonitor", "net-monitoring")
    async with (
        run_control_plane(programs, tmp_path) as api,
        run_node(api, tmp_path / "node", tmp_path / "opt"),
        run_prometheus(programs / "prometheus", tmp_path, api, monitor["spec"]) as prometheus,
        serve_external_metrics(api, prometheus),
    ):
        restricted = {"pod-security.kubernetes.io/enforce": "restricted"}
        await api.ask("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE, "labels": restricted}})
        await create_certificates(api, tmp_path / "certificates")
        await create_chain_volume(api)
        settle_while = partial(settle_baselines, api, tmp_path)

        await helm(api, "install", "net", CHART, *VALUES, "--wait", PATIENCE)
        await helm(api, "test", "net", PATIENCE)
        usual = median_low(await settle_while(wait_until(partial(has_answers, prometheus), seconds=SETTLE_SECONDS)))
        await check_monitoring(api, prometheus)

        assert max(await settle_while(upgrade_in_turn(api))) <= usual + LATE_BLOCKS
        assert max(await settle_while(roll_back_in_turn(api))) <= usual + LATE_BLOCKS

        await settle_while(scale_up(api), at_once=BURST)
        await wait_for_replicas(api, 1)

        await helm(api, "uninstall", "net", "--wait", PATIENCE)
        await wait_until(lambda: has_no_pods(api), seconds=60)


@pytest.mark.slow
async def test_testnet_of_0_8_0_gets_the_new_market_only_on_request(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    programs = find_programs()
    skip_without_geth()
    monkeypatch.setenv("PATH", str(find_geth().parent), prepend=os.pathsep)
    write_kafka(tmp_path / "opt")
    code = extract_release_0_8(tmp_path / "release")
    values = (f"--values={TESTNET}", *ON_FAKE_NODE, "--set=testnet.operators=1", "--wait", "--wait-for-jobs", PATIENCE)
    async with run_control_plane(programs, tmp_path) as api, run_node(api, tmp_path / "node", tmp_path / "opt") as node:
        node.releases[TAG_0_8] = code
        await api.ask("POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE}})
        await create_chain_volume(api)
        await helm(api, "install", "net", code / CHART.relative_to(ROOT), *values)
        request = [f"--set=testnet.addMarket={NEWEST.name}"]
        for options, market in (([], 0), (request, 1), ([], 1)):
            await helm(api, "upgrade", "net", CHART, *values, *options)
            (project_id,) = await publish(api, tmp_path)
            assert market_of(project_id) == market
            async with open_account(api, tmp_path) as client, asyncio.timeout(SETTLE_SECONDS):
                await wait_for_project_open(client.reader, project_id)


async def check_monitoring(api: Api, prometheus: Prometheus) -> None:
    """Check that the chain is scraped under its pod's name, and that a Service without pods counts as down."""

    async def wait_for_series(query: str) -> None:
        async def exists() -> bool:
            return bool(await prometheus.ask(query))

        await wait_until(exists, seconds=SETTLE_SECONDS)

    async def scale_notifier(replicas: int) -> None:
        path = f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments/net-notifier/scale"
        await api.ask("PATCH", path, {"spec": {"replicas": replicas}}, kind="application/merge-patch+json")

    await wait_for_series('zarathustra_chain_time_gap_seconds{job="zarathustra", instance="net-chain-0"}')
    await wait_for_series(f"({SERVICES_DOWN}) == 0")
    await scale_notifier(0)
    await wait_for_series(f'({SERVICES_DOWN}) == 1 unless on () up{{service="net-notifier"}}')
    await scale_notifier(1)
    await wait_for_series(f"({SERVICES_DOWN}) == 0")


async def upgrade_in_turn(api: Api) -> None:
    """Upgrade the operators one at a time, then the rest of the network."""
    values: list[str] = []
    for value in (*(f"operators.{number}.tag" for number in (1, 2, 3)), "images.runtime.tag", "images.evaluator.tag"):
        values.append(f"--set={value}=next")
        await helm(api, "upgrade", "net", CHART, *VALUES, *values, "--wait", PATIENCE)


async def roll_back_in_turn(api: Api) -> None:
    """Roll back one revision at a time. A direct rollback to the first would restart all operators at once."""
    for revision in (5, 4, 3, 2, 1):
        await helm(api, "rollback", "net", str(revision), "--wait", PATIENCE)


async def create_certificates(api: Api, directory: Path) -> None:
    """Create the Secret with the mutual TLS certificates of validators and signers."""
    files = make_certificates(directory, *(f"net-signer-{number}" for number in (1, 2, 3)))
    named = {"tls.key": files.key_file, "tls.crt": files.cert_file, "ca.crt": files.ca_file}
    data = {name: base64.b64encode(file.read_bytes()).decode() for name, file in named.items()}
    await api.ask("POST", f"/api/v1/namespaces/{NAMESPACE}/secrets", {"metadata": {"name": "signer"}, "data": data})


async def create_chain_volume(api: Api) -> None:
    """Offer a volume to the chain's claim, because `helm --wait` waits until that is bound."""
    spec = {
        "capacity": {"storage": "20Gi"},
        "accessModes": ["ReadWriteOnce"],
        "hostPath": {"path": "/unused"},
        "claimRef": {"namespace": NAMESPACE, "name": "net-chain-blocks"},
    }
    await api.ask("POST", "/api/v1/persistentvolumes", {"metadata": {"name": "blocks"}, "spec": spec})


async def scale_up(api: Api) -> None:
    """Enable autoscaling by backlog for performers and validators, and wait until each has two replicas."""
    by_lag = json.dumps({"by": "lag", "target": 1, "max": 2})
    values = [f"--set-json=services.{service}.autoscaling={by_lag}" for service in ("performer", "validator")]
    await helm(api, "upgrade", "net", CHART, "--reuse-values", *values, "--wait", PATIENCE)
    await wait_for_replicas(api, 2)


async def wait_for_replicas(api: Api, count: int) -> None:
    """Wait until each performer and validator has reached `count` ready replicas at some point."""
    left = set(SCALED)

    async def look() -> bool:
        for name in sorted(left):
            found = await api.ask("GET", f"/apis/apps/v1/namespaces/{NAMESPACE}/deployments/{name}")
            if found["status"].get("replicas") == found["status"].get("readyReplicas") == count:
                left.remove(name)
        return not left

    await wait_until(look, seconds=SETTLE_SECONDS)


async def helm(api: Api, *arguments: str | Path) -> None:
    """Run helm in the test's namespace, and print how long it took."""
    started = time.monotonic()
    await asyncio.to_thread(run_helm, *arguments, f"--namespace={NAMESPACE}", f"--kubeconfig={api.kubeconfig}")
    print(f"helm {arguments[0]}: {time.monotonic() - started:.1f} s")  # noqa: T201


async def settle_baselines(
    api: Api, directory: Path, work: Coroutine[Any, Any, None], *, at_once: int = 1
) -> list[int]:
    """Publish projects while `work` runs. Wait for every baseline to settle, and return how many blocks each took."""
    working = asyncio.create_task(work)
    projects = []
    while not working.done():
        projects += await publish(api, directory, at_once)
        await asyncio.wait({working}, timeout=GAP_SECONDS)
    await working
    async with open_account(api, directory) as client, asyncio.timeout(SETTLE_SECONDS):
        await asyncio.gather(*(wait_for_project_open(client.reader, one) for one in projects))
        events = await fetch_events(client.reader.rpc, client.reader.deployment)
    opened = {event.fact.task_id: event.block_number for event in events if isinstance(event.fact, TaskOpened)}
    settled = [event for event in events if isinstance(event.fact, TaskSubmitted) and event.project_id in projects]
    blocks = [event.block_number - opened[event.fact.task_id] for event in settled]
    print(f"settled after blocks: {blocks}")  # noqa: T201
    assert len(blocks) == len(projects)
    return blocks


async def publish(api: Api, directory: Path, count: int = 1) -> list[ProjectId]:
    """Publish projects at the same time, retrying while the store or the chain restarts."""
    while True:
        with suppress(Retry):
            async with AsyncExitStack() as stack:
                # One at a time, because concurrent transfers compete for the faucet's nonce and stall.
                owners = [await stack.enter_async_context(open_account(api, directory)) for _ in range(count)]
                return await asyncio.gather(*(publish_project(owner, load_artefacts(), TERMS) for owner in owners))


@asynccontextmanager
async def open_account(api: Api, directory: Path) -> AsyncIterator[Client]:
    """Open a funded account on the installed network. It uses pod IPs, since Service names only resolve in pods."""
    config = await api.ask("GET", f"/api/v1/namespaces/{NAMESPACE}/configmaps/net-deployment")
    (directory / "deployment.json").write_text(config["data"]["deployment.json"])
    deployment = load_record(directory / "deployment.json").deployment
    chain, store = [await find_address(api, name) for name in ("net-chain-0", "net-store-0")]
    nodes = (f"http://{chain}:8545",)
    network = Network(nodes, f"http://{store}:9100", deployment, engines=PROCESSOR_ENGINES)
    key = EcdsaSecretKey.generate()
    async with HttpRpc(network.rpc_urls, timeout_s=SETTLE_SECONDS) as rpc:
        await fund_account(rpc, compute_address(key), FAUCET)
    async with open_client(network, key) as client:
        yield client


async def has_answers(prometheus: Prometheus) -> bool:
    """Return whether every dashboard panel has data, except those listed in EMPTY."""
    panels = [panel for board in DASHBOARDS for row in board.rows.values() for panel in row]
    queries = [(panel.title, query) for panel in panels for query in panel.queries.values()]
    answers = {title: await prometheus.ask(query.replace("$__rate_interval", "10s")) for title, query in queries}
    return {title for title, series in answers.items() if not series} <= EMPTY


async def find_address(api: Api, pod: str) -> str:
    """Wait until the pod has an IP address, and return it."""
    while True:
        found = await api.ask("GET", f"/api/v1/namespaces/{NAMESPACE}/pods/{pod}")
        if found is not None and "podIP" in found["status"]:
            return str(found["status"]["podIP"])
        await asyncio.sleep(POLL_SECONDS)


async def has_no_pods(api: Api) -> bool:
    """Return whether all pods are gone."""
    return await api.list("pods") == []
