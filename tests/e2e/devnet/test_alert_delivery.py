"""Stops a real validator, and follows its alert through Compose's Prometheus and Alertmanager to a webhook."""

import json
import shutil
from pathlib import Path

import aiohttp
import pytest
import yaml
from rich.console import Console

from devnet.monitoring import ALERTS, READY
from devnet.network import READY_SECONDS, Devnet, run_devnet
from devnet.parts.ports import find_free_port
from devnet.running.children import run_python
from devnet.running.processes import ProcessSpec
from devnet.running.progress import Progress
from services.portal.manual import ARCHIVE
from tests.kit.alertmanager import SCRIPT, Webhook, needs_alertmanager, run_alertmanager, serve_webhook
from tests.kit.drill.network import speed_up
from tests.kit.kubernetes.prometheus import Prometheus
from tests.kit.waiting import until
from zarathustra.sdk.operators.compose import RUNBOOKS
from zarathustra.system.manual import link_pages

PROMETHEUS = shutil.which("prometheus")
VALIDATOR = "validator-1"

pytestmark = [pytest.mark.slow, needs_alertmanager, pytest.mark.skipif(not PROMETHEUS, reason="install Prometheus")]


async def test_stopped_validator_and_its_recovery_reach_the_webhook_with_a_link_that_opens(tmp_path: Path) -> None:
    if not ARCHIVE.exists():
        await run_python("-m", "tools.manual")
    (network := tmp_path / "network").mkdir()
    async with (
        serve_webhook() as webhook,
        run_alertmanager(tmp_path, f"{webhook.origin}/alerts") as alertmanager,
        run_devnet(network, Progress(Console()), operator_count=1) as devnet,
    ):
        supervisor, prometheus = devnet.supervisor, build_compose_prometheus(tmp_path, devnet, alertmanager)
        supervisor.start(prometheus)
        await supervisor.wait_until_ready([prometheus.name], timeout_s=READY_SECONDS)
        async with aiohttp.ClientSession(prometheus.ready_url.removesuffix(READY)) as session:
            await until(lambda: Prometheus(session).ask("up == 1"))

        (validator,) = (process.spec for process in supervisor.processes if process.spec.name == VALIDATOR)
        await supervisor.remove(VALIDATOR)
        firing = await wait_for_message(webhook, "firing")
        supervisor.start(validator)
        resolved = await wait_for_message(webhook, "resolved")

        assert firing["summary"] == "validator is down"
        assert resolved == firing
        assert firing["runbook_url"] == f"{devnet.portal_url}/docs/guides/runbooks.html#servicedown"
        async with aiohttp.ClientSession() as session, session.get(firing["runbook_url"]) as page:
            assert 'id="servicedown"' in await page.text()


def build_compose_prometheus(directory: Path, devnet: Devnet, alertmanager: str) -> ProcessSpec:
    """Return a Prometheus with Compose's configuration, in which addresses replace the names that Docker resolves."""
    configuration = yaml.safe_load(SCRIPT.with_name("prometheus.yaml").read_text())
    (job,), (alerting,) = configuration["scrape_configs"], configuration["alerting"]["alertmanagers"]
    validator = devnet.find_url(VALIDATOR).removeprefix("http://")
    for section, name, address in ((job, "validator", validator), (alerting, "alert-sender", alertmanager)):
        assert name in section.pop("dns_sd_configs")[0]["names"]
        section["static_configs"] = [{"targets": [address], "labels": {"__meta_dns_name": name}}]
    (directory / "prometheus.yaml").write_text(json.dumps(configuration))
    (directory / "alerts.yaml").write_text(speed_up(ALERTS.read_text()))

    address = f"127.0.0.1:{find_free_port()}"
    command = (
        PROMETHEUS,
        f"--config.file={directory / 'prometheus.yaml'}",
        f"--storage.tsdb.path={directory / 'prometheus'}",
        f"--web.listen-address={address}",
        "--enable-feature=expand-external-labels",  # Debian has Prometheus 2, and this is the default since 3
    )
    environment = {"RUNBOOKS_URL": link_pages(RUNBOOKS, website=devnet.portal_url)}
    return ProcessSpec("prometheus", command, environment, f"http://{address}{READY}")


async def wait_for_message(webhook: Webhook, status: str) -> dict[str, str]:
    """Wait for a message about the alert `ServiceDown`, and return its annotations."""

    def find() -> list[dict[str, str]]:
        messages = [message for message in webhook.messages if message["groupLabels"]["alertname"] == "ServiceDown"]
        return [message["commonAnnotations"] for message in messages if message["status"] == status]

    await until(find)
    return find()[0]
