"""Installs the Helm chart's test network on a real cluster, in a temporary namespace."""

import asyncio
import json
import os
import secrets
import shlex
import signal
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

import pytest

from devnet.contributor import collect_reward, open_account, publish_example, submit_model
from devnet.parts.ports import find_free_port
from devnet.testnet import wait_until_answered
from tests.kit.containers.terminal import (
    DEADLINE_S,
    IMAGE_REPOSITORY,
    IMAGE_TAG,
    CommandError,
    query,
    run,
    wait_until_empty,
)
from tests.kit.helm import CHART, PROGRAMS
from tests.kit.paths import ROOT
from zarathustra.core.errors import Retry
from zarathustra.core.project import ProjectStatus
from zarathustra.core.types import ProjectId
from zarathustra.sdk.network.config import Network, parse_network_file
from zarathustra.sdk.network.polling import wait_for_project_open

NAME: Final = "testnet"
PODS: Final = f"--selector=app.kubernetes.io/instance={NAME}"
ATTEMPT_BLOCKS: Final = 900  # longer than any outage here, so a task that needs a second attempt has lost a vote
PUBLISH_EVERY_S: Final = 10


@dataclass(frozen=True)
class Release:
    """A Helm release, reached through forwarded ports that reconnect when a pod is replaced."""

    chain_url: str
    store_url: str
    prometheus_url: str
    audit_options: tuple[str, ...] = ()

    def read_network(self) -> Network:
        """Return the network configuration, with URLs that are reachable from this process."""
        text = kubectl("get", "configmap", f"{NAME}-deployment", r"--output=jsonpath={.data.network\.json}")
        return replace(parse_network_file(text, ROOT).network, rpc_urls=(self.chain_url,), ipfs_api_url=self.store_url)

    async def publish(self) -> ProjectId:
        """Publish a project. After an upgrade, the first request through a forwarded port can fail."""
        network = self.read_network()
        return await asyncio.wait_for(wait_until_answered(lambda: _publish(network)), DEADLINE_S)

    async def pay_during(self, disruption: Callable[[], object]) -> ProjectId:
        """Do `pay` in a new project, and return that project."""
        project_id = await self.publish()
        await self.pay(project_id, self.read_network(), disruption)
        return project_id

    async def pay(self, project_id: ProjectId, network: Network, disruption: Callable[[], object]) -> None:
        """Submit a model, and keep opening tasks during `disruption`. Assert that it is paid and the audit passes."""
        async with asyncio.timeout(3 * DEADLINE_S):
            await self.wait_until_settled()
            async with open_account(network, "test contributor") as contributor:
                index = await submit_model(contributor, project_id)
                disrupting = asyncio.create_task(asyncio.to_thread(disruption))
                while not (await asyncio.wait({disrupting}, timeout=PUBLISH_EVERY_S))[0]:
                    with suppress(Retry):
                        await _publish(network)
                await disrupting
                await self.wait_until_settled()
                before = await contributor.reader.market.fetch_balance(contributor.address)
                await collect_reward(contributor, project_id, index)
                assert await contributor.reader.market.fetch_balance(contributor.address) > before
        self.audit()

    async def wait_until_settled(self) -> None:
        """Wait until the baseline of every project is evaluated."""

        async def wait() -> None:
            async with open_account(self.read_network(), "test owner") as owner:
                for project_id in await owner.reader.market.fetch_project_ids():
                    assert (await wait_for_project_open(owner.reader, project_id)).status is ProjectStatus.OPEN

        await asyncio.wait_for(wait_until_answered(wait), DEADLINE_S)

    def audit(self) -> None:
        """Assert that no vote was lost or duplicated, and that no aggregator has consumer lag."""
        places = (f"--rpc-url=http://{NAME}-chain:8545", f"--bootstrap-servers={NAME}-kafka:9092")
        audit = ("python", "-m", "devnet.audit", *places, "--deployment-file=/run/zarathustra/DEPLOYMENT_FILE")
        kubectl("exec", f"deployment/{NAME}-indexer", "--", *audit, *self.audit_options)
        lag = "max(zarathustra_aggregator_fold_lag_records)"
        wait_until_empty(lambda: query(self.prometheus_url, lag) != [0], deadline_s=120)


@contextmanager
def open_namespace(folder: Path, *audit_options: str) -> Iterator[Release]:
    """Point kubectl and helm to a new, restricted namespace of the chosen context. Its logs are saved in `folder`."""
    namespace = f"zarathustra-test-{secrets.token_hex(3)}"
    with ExitStack() as stack:
        environment = stack.enter_context(pytest.MonkeyPatch.context())
        environment.setenv("KUBECONFIG", _write_kubeconfig(folder / "kubeconfig", namespace))
        environment.setenv("PATH", f"{os.environ['PATH']}{os.pathsep}{PROGRAMS}")
        kubectl("create", "namespace", namespace)
        stack.callback(kubectl, "delete", "namespace", namespace)
        stack.callback(_save_logs, folder / "pods.log")
        kubectl("label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")
        kubectl("wait", "--for=create", "serviceaccount/default", f"--timeout={DEADLINE_S}s")
        kubectl("create", f"--filename={Path(__file__).with_name('prometheus.yaml')}")
        ports = {f"service/{NAME}-chain": 8545, f"service/{NAME}-store": 9100, "pod/prometheus": 9090}
        yield Release(
            *(stack.enter_context(forward(target, port)) for target, port in ports.items()), audit_options=audit_options
        )


def build_image(source: Path = ROOT, tag: str = IMAGE_TAG) -> None:
    """Build the runtime image from a source tree, and load it into the cluster."""
    image = f"{IMAGE_REPOSITORY}:{tag}"
    run("docker", "build", "--file=deploy/docker/Dockerfile", "--target=runtime", f"--tag={image}", ".", folder=source)
    run(*shlex.split(os.environ["CONTAINERS_LOAD"]), image)


def deploy(*options: str, chart: Path = CHART) -> str:
    """Install or upgrade the release, and wait until it is ready. Return its notes."""
    values = (f"--values={chart}/values-testnet.yaml", f"--set=images.runtime.tag={IMAGE_TAG}", *options)
    return run("helm", "upgrade", "--install", NAME, chart, *values, "--wait", f"--timeout={DEADLINE_S - 60}s")


def replace_pods(*components: str) -> None:
    """Delete one pod of each component at the same time, and wait until all pods are ready again."""
    first = "--output=jsonpath={.items[0].metadata.name}"
    pods = [kubectl("get", "pods", f"{PODS},app.kubernetes.io/component={name}", first) for name in components]
    kubectl("delete", "pods", *pods)
    wait_until_empty(list_unready)


def list_unready() -> list[str]:
    """Return the workloads that have fewer ready pods than they should."""
    workloads = json.loads(kubectl("get", "deployments,statefulsets", PODS, "--output=json"))["items"]
    return [
        one["metadata"]["name"] for one in workloads if one["status"].get("readyReplicas") != one["spec"]["replicas"]
    ]


def kubectl(*arguments: str) -> str:
    return run("kubectl", *arguments)


async def _publish(network: Network) -> ProjectId:
    async with open_account(network, "test owner") as owner:
        return await publish_example(owner, network, attempt_blocks=ATTEMPT_BLOCKS)


def _write_kubeconfig(path: Path, namespace: str) -> str:
    """Return a KUBECONFIG whose current context is the chosen one in `namespace`. The user's files stay unchanged."""
    chosen = f"--context={os.environ['CONTAINERS_CONTEXT']}"
    (entry,) = json.loads(kubectl("config", "view", "--minify", chosen, "--output=json"))["contexts"]
    context = {"name": namespace, "context": {**entry["context"], "namespace": namespace}}
    document = {"apiVersion": "v1", "kind": "Config", "current-context": namespace, "contexts": [context]}
    path.write_text(json.dumps(document))
    return f"{path}{os.pathsep}{os.environ.get('KUBECONFIG') or Path.home() / '.kube' / 'config'}"


@contextmanager
def forward(target: str, port: int, *, local: int | None = None) -> Iterator[str]:
    """Forward a local port, by default a free one, also to the pod's replacements. Yield its URL."""
    local = local or find_free_port()
    script = f"while :; do kubectl port-forward {target} {local}:{port} >/dev/null 2>&1; sleep 2; done"
    with subprocess.Popen(["/bin/sh", "-c", script], start_new_session=True) as process:  # noqa: S603
        try:
            yield f"http://127.0.0.1:{local}"
        finally:
            os.killpg(process.pid, signal.SIGTERM)


def _save_logs(path: Path) -> None:
    logs = ("logs", PODS, "--prefix", "--tail=-1", "--ignore-errors")
    with path.open("w") as file:
        for arguments in (("get", "pods,events"), logs, (*logs, "--previous")):
            with suppress(CommandError):
                file.write(kubectl(*arguments))
