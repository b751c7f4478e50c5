"""Test compose and the Helm chart in real containers; tests/README.md explains where they run."""

import argparse
import os
import shlex
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

from tools.containers import docker, kubernetes
from tools.containers.node import Node, boot_node, find_node, list_missing_requirements, succeeds
from tools.containers.packages import PROGRAMS, fetch_packages, run
from tools.containers.suites import ISOLATED_SUITES, SUITES
from tools.selection import NIGHTLY

# Local clusters, by the prefix of their context, and the command that copies an image from Docker into each.
LOCAL_CLUSTERS: Final = {
    "kind-": "kind load docker-image --name={name}",
    "k3d-": "k3d image import --cluster={name}",
    "minikube": "minikube image load",
    "docker-desktop": "true",
}
LOOPBACK: Final = (
    "https://127.0.0.1:",
    "https://localhost:",
    "https://0.0.0.0:",
    "https://kubernetes.docker.internal:",
)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tools.containers", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    test = commands.add_parser("test", help="run a suite; further arguments go to pytest")
    test.add_argument("suite", choices=SUITES)
    test.add_argument("rest", nargs=argparse.REMAINDER)
    commands.add_parser("up", help="start a node, and keep it").add_argument("--kubernetes", action="store_true")
    commands.add_parser("run", help="run a command that uses the node").add_argument("rest", nargs=argparse.REMAINDER)
    commands.add_parser("load", help="copy images into the node's cluster").add_argument("rest", nargs="+")
    commands.add_parser("down", help="stop the node")
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # a temporary node must not outlive us

    if arguments.command == "test":
        return run_suite(arguments.suite, arguments.rest)
    if arguments.command == "up":
        if missing := list_missing_requirements():
            parser.error(f"a node needs {', '.join(missing)}")
        start_node(with_kubernetes=arguments.kubernetes)
    elif (node := find_node()) is None:
        parser.error("no node is running; start one with `up`")
    elif arguments.command == "run":
        return run_with_node(node, arguments.rest)
    elif arguments.command == "load":
        kubernetes.load_images(node, *arguments.rest)
    else:
        node.stop()
    return 0


def run_suite(suite: str, options: Sequence[str]) -> int:
    """Run a suite on the running node, or else on the user's Docker and cluster, or else on a temporary node."""
    pytest = [sys.executable, "-m", "pytest", "-m", NIGHTLY, str(SUITES[suite]), *options]
    is_chart = suite.startswith("chart")
    is_kept = find_node() is not None
    is_isolated = suite in ISOLATED_SUITES
    if not is_kept and not is_isolated and (own := find_own_setup(needs_cluster=is_chart)):
        return _call(pytest, own)
    if missing := list_missing_requirements():
        wanted = "local Docker and cluster" if is_chart else "local Docker"
        why = f"an isolated node needs {', '.join(missing)}"
        return _call(pytest, {"CONTAINERS_MISSING": why if is_isolated else f"no {wanted}, and {why}"})
    try:
        return run_with_node(start_node(with_kubernetes=is_chart), pytest)
    finally:
        if not is_kept and (node := find_node()):
            node.stop()


def find_own_setup(*, needs_cluster: bool) -> dict[str, str]:
    """Return the variables that point the tests to the user's Docker and cluster; empty if there are none to use."""
    if not succeeds("docker", "info") or not succeeds("docker", "compose", "version"):
        return {}
    if not run("docker", "context", "inspect", "--format={{.Endpoints.docker.Host}}").startswith("unix://"):
        return {}  # the tests expect published ports on this machine
    cluster = _find_cluster() if needs_cluster else {}
    return {"CONTAINERS_MISSING": "", **cluster} if cluster or not needs_cluster else {}


def start_node(*, with_kubernetes: bool) -> Node:
    """Start the node and, if asked, its Kubernetes cluster, unless they are already running."""
    if (node := find_node()) is None:
        fetch_packages()
        node = boot_node()
        docker.start_docker(node)
    if with_kubernetes:
        kubernetes.start_kubernetes(node)
    return node


def run_with_node(node: Node, command: Sequence[str]) -> int:
    """Run a command for which `docker`, `kubectl`, `helm` and 127.0.0.1 are those of the node."""
    variables = {
        **docker.ENVIRONMENT,
        "PATH": f"{PROGRAMS}{os.pathsep}{os.environ['PATH']}",
        "KUBECONFIG": str(kubernetes.KUBECONFIG),
        "CONTAINERS_MISSING": "",
        "CONTAINERS_CONTEXT": kubernetes.CONTEXT,
        "CONTAINERS_LOAD": shlex.join((sys.executable, "-m", "tools.containers", "load")),
    }
    return _call([*node.enter_network(), *command], variables)


def _find_cluster() -> dict[str, str]:
    """Choose the context that the user named, or the current one if both its name and its address are local."""
    context = os.environ.get("CONTAINERS_CONTEXT", "")
    if not context and succeeds("kubectl", "config", "current-context"):
        view = ("kubectl", "config", "view", "--minify")
        current, server = run(*view, "--output=jsonpath={.current-context} {.clusters[0].cluster.server}").split()
        if current.startswith(tuple(LOCAL_CLUSTERS)) and server.startswith(LOOPBACK):
            context = current
    if not context:
        return {}
    known = (load.format(name=context[len(key) :]) for key, load in LOCAL_CLUSTERS.items() if context.startswith(key))
    if not (load := os.environ.get("CONTAINERS_LOAD") or next(known, "")):
        sys.exit(f"set CONTAINERS_LOAD to a command that copies an image from Docker into the cluster {context}")
    return {"CONTAINERS_CONTEXT": context, "CONTAINERS_LOAD": load}


def _call(command: Sequence[str], variables: Mapping[str, str]) -> int:
    with subprocess.Popen(command, env={**os.environ, **variables}) as process, suppress(KeyboardInterrupt):
        process.wait()
    return process.wait()  # Ctrl-C reached the command too, which needs time to clean up


if __name__ == "__main__":
    sys.exit(main())
