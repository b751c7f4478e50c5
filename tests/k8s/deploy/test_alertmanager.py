"""Tests with real Alertmanager that Compose's script delivers alerts to each kind of webhook, and hides its URL."""

import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

import aiohttp
import pytest

from tests.kit.alertmanager import SCRIPT, needs_alertmanager, run_alertmanager, serve_webhook
from tests.kit.waiting import until

TOKEN = "n0t-a-real_t0ken"
LINK = "https://ml.example.org/docs/guides/runbooks.html#servicedown"
ANNOTATIONS = {"summary": "validator is down", "runbook": "docs/guides/runbooks.md#servicedown", "runbook_url": LINK}
SLACK, DISCORD = f"/services/T01/B02/{TOKEN}", f"/api/webhooks/123/{TOKEN}"

pytestmark = needs_alertmanager


@pytest.fixture
def script(tmp_path: Path) -> Path:
    """The script, with a second between messages instead of a minute."""
    (path := tmp_path / SCRIPT.name).write_text(SCRIPT.read_text().replace("group_interval: 1m", "group_interval: 1s"))
    return path


async def post_alert(address: str, *, is_resolved: bool = False, **annotations: str) -> None:
    """Post an alert as Prometheus does. It began an hour ago, so Alertmanager does not wait for others to join it."""
    now = datetime.now(UTC)
    alert = {
        "labels": {"alertname": "ServiceDown", "instance": "validator", "severity": "critical"},
        "annotations": ANNOTATIONS | annotations,
        "startsAt": (now - timedelta(hours=1)).isoformat(),
        "endsAt": (now if is_resolved else now + timedelta(hours=1)).isoformat(),
    }
    async with aiohttp.ClientSession(raise_for_status=True) as session:
        await session.post(f"http://{address}/api/v2/alerts", json=[alert])


async def fire_and_resolve(directory: Path, script: Path, path: str, **annotations: str) -> list[dict]:
    """Return the two messages that a webhook at `path` receives."""
    async with serve_webhook() as webhook, run_alertmanager(directory, webhook.origin + path, script) as address:
        await post_alert(address, **annotations)
        await until(lambda: len(webhook.messages) == 1)
        await post_alert(address, is_resolved=True, **annotations)
        await until(lambda: len(webhook.messages) == 2)
    return webhook.messages


@pytest.mark.parametrize(
    ("path", "container", "text"),
    [(SLACK, "attachments", "text"), (f"{DISCORD}/slack", "attachments", "text"), (DISCORD, "embeds", "description")],
)
async def test_chat_gets_the_alert_and_its_recovery_in_its_own_format(path, container, text, script, tmp_path):
    shown = [message[container][0] for message in await fire_and_resolve(tmp_path, script, path)]

    assert [(message["title"], message[text]) for message in shown] == [
        ("Firing: ServiceDown", f"Runbook: {LINK}\ncritical: validator is down"),
        ("Resolved: ServiceDown", f"Runbook: {LINK}\nresolved: validator is down"),
    ]


async def test_other_receiver_gets_the_json_of_alertmanager(script, tmp_path):
    messages = await fire_and_resolve(tmp_path, script, f"/api/webhooks/prometheus?api-key={TOKEN}&a=$b%20c")

    assert [(message["status"], message["commonAnnotations"]) for message in messages] == [
        ("firing", ANNOTATIONS),
        ("resolved", ANNOTATIONS),
    ]


async def test_message_names_the_runbook_if_it_has_no_link_and_mentions_nobody(script, tmp_path):
    firing, _ = await fire_and_resolve(tmp_path, script, SLACK, runbook_url="", summary="<!channel> is down")

    assert firing["attachments"][0]["text"] == f"Runbook: {ANNOTATIONS['runbook']}\ncritical: !channel is down"


@pytest.mark.parametrize("path", [SLACK, DISCORD, f"/hook?token={TOKEN}"])
async def test_failed_delivery_is_logged_without_the_secret(path, tmp_path):
    log = tmp_path / "alertmanager.log"
    async with serve_webhook() as webhook, run_alertmanager(tmp_path, webhook.origin + path) as address:
        webhook.status = 404
        await post_alert(address)
        await until(lambda: "status code 404" in log.read_text())

    assert TOKEN not in log.read_text()


async def test_alertmanager_starts_without_a_webhook_or_a_cluster_and_stops_with_its_script(tmp_path):
    async with aiohttp.ClientSession() as session:
        async with run_alertmanager(tmp_path, "") as address, session.get(f"http://{address}/api/v2/status") as status:
            assert (await status.json())["cluster"]["status"] == "disabled"
        with pytest.raises(aiohttp.ClientConnectionError):
            await session.get(f"http://{address}/-/ready")

    assert "ALERT_WEBHOOK_URL is not set" in (tmp_path / "alertmanager.log").read_text()


@pytest.mark.parametrize("url", ["127.0.0.1/{}", "http:///{}", "http://127.0.0.1/{}'", "http://127.0.0.1/{}\nroute:"])
def test_malformed_url_is_refused_and_not_printed(url):
    environment = {"ALERT_WEBHOOK_URL": url.format(TOKEN), "PATH": "/nonexistent"}  # so that nothing can start
    done = subprocess.run(["/bin/sh", SCRIPT], env=environment, capture_output=True, text=True, check=False)  # noqa: S603

    assert done.returncode == 2
    assert done.stderr.startswith("ALERT_WEBHOOK_URL ")
    assert TOKEN not in done.stderr
