"""Renders the Helm chart, and checks its pods against the restricted Pod Security Standard."""

import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import yaml

from tests.kit.paths import ROOT

CHART = ROOT / "deploy" / "k8s" / "charts" / "zarathustra"
PROGRAMS = ROOT / ".cache" / "kubernetes" / "bin"  # `make prepare` installs them
OPERATOR = CHART / "values-operator.yaml"
TESTNET = CHART / "values-testnet.yaml"
WEBSITE = (CHART / "values-website.yaml", CHART / "ci" / "website" / "domain.yaml")

Object = Mapping[str, Any]


class HelmError(Exception):
    """Helm failed. The message is Helm's output."""


def run_helm(*arguments: str | Path) -> str:
    """Run helm and return its standard output. Raises HelmError."""
    command = [PROGRAMS / "helm", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603  # our own arguments
    if done.returncode != 0:
        raise HelmError(done.stderr + done.stdout)
    return done.stdout


def render(*values: Path, release: str = "net") -> list[Object]:
    """Render the chart with the given values files and return all Kubernetes objects. Raises HelmError."""
    files = [f"--values={file}" for file in values]
    return [each for each in yaml.load_all(run_helm("template", release, CHART, *files), yaml.CSafeLoader) if each]


def find(objects: list[Object], kind: str, name: str) -> Object:
    """Return the only object with this kind and name."""
    (found,) = (each for each in objects if each["kind"] == kind and each["metadata"]["name"] == name)
    return found


def list_pods(objects: list[Object]) -> Iterator[tuple[str, Object]]:
    """Yield the name and pod spec of every pod and of every workload with a pod template."""
    for each in objects:
        if each["kind"] == "Pod":
            yield each["metadata"]["name"], each["spec"]
        elif "template" in each.get("spec", {}):
            yield each["metadata"]["name"], each["spec"]["template"]["spec"]


def list_containers(pod: Object) -> list[Object]:
    """Return a pod's containers, including init containers."""
    return [*pod.get("initContainers", []), *pod["containers"]]


def find_unrestricted(pod: Object) -> list[str]:
    """List a pod's violations of the restricted Pod Security Standard. We also require a read-only root filesystem."""
    allowed_volumes = {"name", "configMap", "emptyDir", "projected", "secret", "persistentVolumeClaim"}
    security = pod.get("securityContext", {})
    wrong = [name for name in ("hostNetwork", "hostPID", "hostIPC") if pod.get(name)]
    wrong += [f"volume {volume['name']}" for volume in pod.get("volumes", []) if not volume.keys() <= allowed_volumes]
    if not security.get("runAsNonRoot") or security.get("seccompProfile", {}).get("type") != "RuntimeDefault":
        wrong.append("security context of the pod")
    expected = {
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
    }
    allowed = expected, expected | {"capabilities": {"drop": ["ALL"], "add": ["NET_BIND_SERVICE"]}}
    return wrong + [each["name"] for each in list_containers(pod) if each.get("securityContext") not in allowed]
