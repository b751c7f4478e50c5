"""Tests with real Alertmanager that Compose's script delivers alerts to each kind of webhook, and hides its URL."""

import re
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

import aiohttp
import pytest
import yaml

from tests.kit.alertmanager import SCRIPT, needs_alertmanager, run_alertmanager, serve_webhook
from tests.kit.paths import ROOT
from tests.kit.waiting import until

GUIDE = ROOT / "docs" / "guides" / "operator.md"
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


def write_guides_script(directory: Path) -> Path:
    """Write a script that starts Alertmanager with the templates of the guide's AlertmanagerConfig for Slack."""
    (snippet,) = re.findall(r"```yaml\n( +slackConfigs:.*?)```", GUIDE.read_text(), re.DOTALL)
    (slack,) = yaml.safe_load(snippet)["slackConfigs"]
    receiver = {"api_url_file": str(directory / "url"), "title_link": slack["titleLink"], "text": slack["text"]}
    configuration = {
        "route": {"receiver": "operator"},
        "receivers": [{"name": "operator", "slack_configs": [receiver]}],
    }
    (directory / "guide.yaml").write_text(yaml.safe_dump(configuration))
    (script := directory / "guide.sh").write_text(
        f'printf %s "$ALERT_WEBHOOK_URL" > {directory}/url\n'
        f'exec alertmanager --config.file={directory}/guide.yaml --cluster.listen-address= "$@"\n'
    )
    return script


@pytest.mark.parametrize("is_helm", [False, True], ids=["compose", "helm"])
@pytest.mark.parametrize(("link", "title_link"), [(LINK, LINK), ("https://ml/docs/runbooks.html", None), ("", None)])
async def test_title_links_only_to_a_host_that_discord_accepts(is_helm, link, title_link, tmp_path):
    script = write_guides_script(tmp_path) if is_helm else SCRIPT
    async with serve_webhook() as webhook, run_alertmanager(tmp_path, webhook.origin + SLACK, script) as address:
        await post_alert(address, runbook_url=link, summary="<!channel> is down")
        await until(lambda: webhook.messages)

    (shown,) = webhook.messages[0]["attachments"]
    assert shown.get("title_link") == title_link
    assert shown["text"].endswith("!channel is down")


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
