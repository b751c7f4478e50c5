"""Tests that the CLI, the API, the web page and notifications all report a submission in the same way."""

import asyncio
import json
from datetime import datetime
from pathlib import Path
from typing import Any

from click.testing import CliRunner

from devnet.parts.anvil import Anvil
from services.notifier.handlers import Notifier
from services.portal.pages.formatting import format_raw_score, format_step
from tests.kit.chain.market import WORSE, TestMarket, Verdict, make_params
from tests.kit.portal.live import open_live_site
from tests.kit.store.stores import serve_store
from zarathustra.cli.main import cli
from zarathustra.core.digests import Domain
from zarathustra.core.timeline import Stage
from zarathustra.core.types import Topic
from zarathustra.runtime.notifications.webhook import Notification
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, NetworkFile, save_network
from zarathustra.store.memory import MemoryStore
from zarathustra.telemetry.metrics import Metrics

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


def ask_command_line(network: NetworkFile, folder: Path, *arguments: str) -> Any:
    """Return the JSON that a command prints."""
    save_network(network, folder / "network.json")
    ended = CliRunner().invoke(cli, [*arguments, "--json", "--network", str(folder / "network.json")])
    assert ended.exit_code == 0, ended.output
    return json.loads(ended.stdout)


def read_time(text: str | None) -> float | None:
    """Parse an ISO timestamp into milliseconds since the epoch."""
    return None if text is None else 1_000 * datetime.fromisoformat(text).timestamp()


async def test_every_interface_shows_the_same_submission_stages_reasons_and_numbers(
    market: TestMarket, anvil: Anvil, tmp_path: Path
) -> None:
    rpc, record = market.rpc, market.record
    project_id = await market.owner_market.create_project(make_params())
    await market.certify(Verdict())
    index = await market.commit_and_reveal(project_id, "bafkchallenger")
    await market.certify(WORSE)

    told: list[Notification] = []

    async def deliver(notification: Notification) -> None:
        told.append(notification)

    domain = Domain(record.chain_id, record.deployment.attestation_center)
    notifier = Notifier(deliver, domain, Metrics("notifier"), trusted_operators=frozenset())
    place = f"projects/{project_id}/submissions/{index}"
    async with open_live_site(tmp_path, rpc, record.deployment, MemoryStore()) as site:
        answer = json.loads(await site.wait_for(f"/v1/{place}", "WORSE"))
        page = (await site.wait_for(f"/{place}", "worse")).decode()
        for delivery in site.broker.get_deliveries(Topic.CHAIN_EVENTS):
            await notifier.on_chain_event(delivery)
    async with serve_store(tmp_path / "store") as store_url:
        network = NetworkFile((anvil.url,), store_url, record, engines=PROCESSOR_ENGINES)
        command = ("submission", "show", str(project_id), str(index))
        shown = await asyncio.to_thread(
            ask_command_line, network, tmp_path, *command
        )  # in a thread, because it runs its own event loop

    stages = [(step["stage"], step["text"], read_time(step["since"])) for step in answer["timeline"]]
    assert stages == [(Stage[step["stage"]].value, step["text"], step["since_ms"]) for step in shown["steps"]]
    assert shown["explanation"] == answer["explanation"]
    (message,) = [one.data for one in told if one.type == "SubmissionSettled" and one.data["index"] == index]
    for name in ("outcome", "champion_score", "challenger_score", "gain_lower_bound"):
        assert message[name] == shown["submission"][name] == answer["submission"][name], name
    for text in (*(format_step(text) for _, text, _ in stages), format_raw_score(message["challenger_score"])):
        assert text in page
