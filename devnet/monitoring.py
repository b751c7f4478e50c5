"""Runs Prometheus for a local network. It scrapes every service, and loads the project's alert rules."""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from devnet.network import READY_SECONDS, Devnet
from devnet.parts.ports import find_free_port
from devnet.paths import ROOT
from devnet.running.processes import ProcessSpec

PROGRAM: Final = "prometheus"  # Debian's package has the same name
ALERTS: Final = ROOT / "deploy" / "k8s" / "charts" / "zarathustra" / "monitoring" / "alerts.yaml"
READY: Final = "/-/ready"


async def start_prometheus(
    devnet: Devnet, program: str = PROGRAM, *, rules: Path = ALERTS, interval: str = "1s"
) -> str:
    """Start Prometheus under the network's supervisor, and return its URL once it is ready."""
    specs = [process.spec for process in devnet.supervisor.processes]
    targets = {spec.name: spec.ready_url.removeprefix("http://").removesuffix("/readyz") for spec in specs}
    places = [{"targets": [address], "labels": {"instance": name}} for name, address in targets.items()]
    spec = build_prometheus(program, devnet.directory, {"static_configs": places}, rules=rules, interval=interval)
    devnet.supervisor.start(spec)
    await devnet.supervisor.wait_until_ready([spec.name], timeout_s=READY_SECONDS)
    return spec.ready_url.removesuffix(READY)


def build_prometheus(
    program: str, directory: Path, targets: Mapping[str, object], *, rules: Path = ALERTS, interval: str = "1s"
) -> ProcessSpec:
    """Return the process specification of Prometheus. `targets` is its discovery config."""
    job = {"job_name": "zarathustra", **targets}
    intervals = {"scrape_interval": interval, "evaluation_interval": "4s"}
    configuration = directory / "prometheus.yaml"
    document = {"global": intervals, "rule_files": [str(rules)], "scrape_configs": [job]}
    configuration.write_text(json.dumps(document))  # JSON is YAML
    url = f"127.0.0.1:{find_free_port()}"
    command = (
        program,
        f"--config.file={configuration}",
        f"--storage.tsdb.path={directory / 'prometheus'}",
        f"--web.listen-address={url}",
    )
    return ProcessSpec("prometheus", command, {}, f"http://{url}{READY}")
