"""Tests of `docker compose up --build` in the repository root, with real containers."""

import asyncio
import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from devnet.contributor import collect_reward, open_account, publish_example, submit_model
from devnet.running.ledger import fetch_events
from tests.kit.containers.language_model import BASE, GUEST, serve_mirror, win_with_an_adapter
from tests.kit.containers.terminal import (
    DEADLINE_S,
    IMAGE_REPOSITORY,
    IMAGE_TAG,
    fetch_text,
    follow_steps,
    list_empty_panels,
    query,
    run,
    wait_until_empty,
)
from tests.kit.containers.website import enter_through_the_website
from tests.kit.paths import ROOT
from zarathustra.core.events import RewardPaid
from zarathustra.core.project import SubmissionStatus
from zarathustra.sdk.network.config import load_network
from zarathustra.sdk.network.polling import wait_for_project_open

PROMETHEUS_URL = "http://127.0.0.1:9090"
JOBS = {"image", "bases", "founding", "contributor"}
AUDIT = (
    "devnet.audit",
    "--rpc-url=http://chain:8545",
    *(f"--bootstrap-servers={broker}:9092" for broker in ("kafka", "kafka-2", "kafka-3")),
    "--deployment-file=/run/zarathustra/deployment.json",
)


@pytest.fixture(scope="module")
def first_output(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """Start the demo as a separate compose project; yield what its contributor printed."""
    with pytest.MonkeyPatch.context() as environment:
        environment.setenv("COMPOSE_FILE", str(ROOT / "compose.yaml"))
        environment.setenv("COMPOSE_PROJECT_NAME", "zarathustra-containers-test")
        environment.setenv("RUNTIME_IMAGE", f"{IMAGE_REPOSITORY}:{IMAGE_TAG}")
        try:
            yield start_demo("--build")
        finally:
            services = compose("ps", "--all", "--services").split()  # unless named, quiet services are left out
            (tmp_path_factory.getbasetemp() / "compose.log").write_text(compose("logs", *services))
            compose("--profile=monitoring", "down", "--volumes")


def test_first_compose_up_pays_a_contributor(first_output: str) -> None:
    assert "The contributor was paid: it withdrew" in first_output
    compose("exec", "indexer", "python", "-m", *AUDIT)


@pytest.mark.usefixtures("first_output")
def test_evaluator_image_loads_the_c_kernels() -> None:
    load = "from zarathustra.scoring.float32.native import load_kernels; print(load_kernels())"
    assert "NativeKernels" in compose("exec", "demo-evaluator", "python", "-c", load)


@pytest.mark.usefixtures("first_output")
def test_restarted_demo_resumes_and_its_printed_steps_pay_the_user(tmp_path: Path) -> None:
    compose("down")
    output = start_demo()
    compose("up", "--detach", "prometheus")
    # A rate needs a sample from before the event.
    wait_until_empty(lambda: len(query(PROMETHEUS_URL, "zarathustra_performer_evaluation_seconds_count")) < 3)
    assert "paid in an earlier run" in output
    assert "IMPROVED" in follow_steps(output, tmp_path).split()
    compose("exec", "indexer", "python", "-m", *AUDIT)
    wait_until_empty(lambda: list_empty_panels(PROMETHEUS_URL), deadline_s=120)


@pytest.mark.usefixtures("first_output")
def test_prometheus_finds_alertmanager() -> None:
    compose("up", "--detach", "prometheus", "alert-sender")
    wait_until_empty(lambda: "Listening on" not in compose("logs", "alert-sender"))
    wait_until_empty(lambda: ":9093" not in fetch_text(f"{PROMETHEUS_URL}/api/v1/alertmanagers"))


@pytest.mark.usefixtures("first_output")
def test_alert_of_a_stopped_validator_links_to_its_runbook_on_the_website() -> None:
    def fetch_links() -> dict[str, str]:
        alerts = json.loads(fetch_text(f"{PROMETHEUS_URL}/api/v1/alerts"))["data"]["alerts"]  # also the pending ones
        return {alert["annotations"]["summary"]: alert["annotations"]["runbook_url"] for alert in alerts}

    compose("up", "--detach", "prometheus")
    wait_until_empty(lambda: query(PROMETHEUS_URL, 'up{instance="validator-3"}') != [1])
    compose("stop", "validator-3")
    try:
        wait_until_empty(lambda: "validator-3 is down" not in fetch_links())
        link = fetch_links()["validator-3 is down"]
    finally:
        compose("start", "validator-3")
        wait_until_empty(list_unhealthy, deadline_s=300)
    assert link == "http://127.0.0.1:9107/docs/guides/runbooks.html#servicedown"
    assert 'id="servicedown"' in fetch_text(link)


@pytest.mark.usefixtures("first_output")
async def test_website_serves_the_network_file_and_takes_an_upload(tmp_path: Path) -> None:
    compose("cp", "contributor:/var/lib/zarathustra/guest", str(tmp_path))
    await enter_through_the_website(tmp_path / "guest", tmp_path / "host")


@pytest.mark.usefixtures("first_output")
async def test_killing_a_broker_and_an_aggregator_during_a_task_pays_once(tmp_path: Path) -> None:
    victims = ("kafka", "aggregator-2")
    compose("cp", "contributor:/var/lib/zarathustra/guest", str(tmp_path))
    network = load_network(tmp_path / "guest" / "network.json")
    async with (
        asyncio.timeout(DEADLINE_S),
        open_account(network, "test owner") as owner,
        open_account(network, "test contributor") as contributor,
    ):
        project_id = await publish_example(owner, network)
        await wait_for_project_open(owner.reader, project_id)
        compose("pause", "demo-evaluator")  # keeps the task open until the kill
        try:
            index = await submit_model(contributor, project_id)
            compose("kill", *victims)
            submission = await contributor.reader.market.fetch_stored_submission(project_id, index)
        finally:
            compose("unpause", "demo-evaluator")
        assert submission.status is SubmissionStatus.EVALUATING
        compose("start", *victims)
        await collect_reward(contributor, project_id, index)
        wait_until_empty(list_unhealthy, deadline_s=300)
        facts = [event.fact for event in await fetch_events(owner.reader.rpc, network.deployment)]
    assert [fact.index for fact in facts if isinstance(fact, RewardPaid) and fact.project_id == project_id] == [index]
    compose("exec", "indexer", "python", "-m", *AUDIT)


@pytest.mark.usefixtures("first_output")
def test_one_setting_adds_a_base_whose_adapter_wins(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with serve_mirror(tmp_path) as mirror:
        monkeypatch.setenv("BASES", BASE)
        monkeypatch.setenv("HF_ENDPOINT", mirror)
        start_demo()
        compose("cp", "contributor:/var/lib/zarathustra/guest", str(tmp_path))
        win_with_an_adapter(mirror, GUEST.format(tmp_path / "guest"), tmp_path)


def start_demo(*options: str) -> str:
    """Start the demo, wait until the contributor has finished and all services are healthy, and return its output."""
    compose("up", "--detach", *options)
    wait_until_empty(lambda: "contributor" in compose("ps", "--services"))
    wait_until_empty(list_unhealthy, deadline_s=300)
    return run("docker", "logs", compose("ps", "--all", "--quiet", "contributor").strip())


def list_unhealthy() -> list[str]:
    containers = [json.loads(line) for line in compose("ps", "--all", "--format=json").splitlines()]
    return [
        f"{one['Service']}: {one['Status']}"
        for one in containers
        if one["State"] != ("exited" if one["Service"] in JOBS else "running")
        or one["ExitCode"] != 0
        or one["Health"] not in ("", "healthy")
    ]


def compose(*arguments: str) -> str:
    return run("docker", "compose", *arguments)
