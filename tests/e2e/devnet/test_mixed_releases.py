"""End-to-end test of two operators that run release 0.3.0 on a shared broker, and a new one on its own.

The contracts are those of 0.3.0, with Gateways added. The old services' code comes from git.
"""

import asyncio
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from rich.console import Console

from devnet import bootstrap
from devnet.accounts import open_account
from devnet.network import Devnet, SpecBuilder, run_devnet
from devnet.running.processes import ProcessSpec
from devnet.running.progress import Progress
from tests.kit.chain.earlier_releases import deploy_earlier
from tests.kit.released_code import extract_release
from tests.kit.simnet.projects import ARTEFACTS, TERMS
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.reading import read_topic
from zarathustra.chain.deployments.deploy import add_gateways
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.deployments.releases import THIRD
from zarathustra.core.digests import Domain
from zarathustra.core.messages import CertificateIssued
from zarathustra.core.types import Topic
from zarathustra.runtime.records import read_message
from zarathustra.sdk.network.polling import wait_for_project_open
from zarathustra.sdk.publishing.owner import publish_project

RELEASE = "137c36aa"
COLLECT_BLOCKS = 30  # an aggregator waits this long for the third vote, and no longer once it has arrived
MAX_TASKS = 25  # the new operator performs none of them once in 25,000 runs
TASK_SECONDS = 300.0


@pytest.mark.slow
async def test_old_and_new_operators_sign_one_certificate(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    code = extract_release(RELEASE, tmp_path / "release")
    monkeypatch.setattr(bootstrap, "deploy", deploy_old_contracts)
    (tmp_path / "network").mkdir()
    async with run_devnet(
        tmp_path / "network", Progress(Console()), site_count=2, choose_specs=lambda one: choose_specs(one, code)
    ) as devnet:
        new = devnet.operators[0].operator_id
        certificates: list[CertificateIssued] = []
        for _ in range(MAX_TASKS):
            async with asyncio.timeout(TASK_SECONDS):
                await open_project(devnet)
            certificates = await fetch_certificates(devnet)
            if {one.proposal.evaluation.performer == new for one in certificates} == {True, False}:
                break

        assert {one.proposal.evaluation.performer == new for one in certificates} == {True, False}
        assert {(one.approved, one.bitmap) for one in certificates} == {(True, 0b111)}
        assert [one.spec.name for one in devnet.supervisor.processes if one.restarts] == []


async def deploy_old_contracts(sender: Any, rpc: Any, parameters: Any, *, chain_id: int) -> DeploymentRecord:
    plain = replace(parameters, admin=parameters.guardian)
    return await add_gateways(sender, rpc, await deploy_earlier(sender, rpc, plain, chain_id=chain_id, release=THIRD))


def choose_specs(devnet: Devnet, code: Path) -> list[ProcessSpec]:
    """Run operator 1 and both gateways from this release, and the other operators and their indexer from `code`."""
    build, (new, *old) = SpecBuilder(devnet), devnet.operators
    evaluator = build.service("evaluator", "services.evaluator")
    old_evaluator = build.service("evaluator-old", "services.evaluator")
    old_specs = [old_evaluator, build.aggregator(old[0], COLLECT_BLOCKS), build.indexer()]
    old_specs += [service(keys) for keys in old for service in (build.performer, build.validator)]
    changes = {
        "ZARATHUSTRA_EVALUATOR_URL": f"tcp:{old_evaluator.environment['ZARATHUSTRA_HTTP_LISTEN']}",
        "ZARATHUSTRA_KAFKA_BOOTSTRAP_SERVERS": devnet.sites[1].broker.bootstrap_servers,
        "ZARATHUSTRA_FORMATS": "",
        "ZARATHUSTRA_GATEWAY_URL": "",
    }

    def make_old(spec: ProcessSpec) -> ProcessSpec:
        settings = {name: changes.get(name, text) for name, text in spec.environment.items()}
        return replace(
            spec, environment={name: text for name, text in settings.items() if text} | {"PYTHONPATH": str(code)}
        )

    new_specs = [evaluator, build.performer(new), build.validator(new), build.aggregator(new, COLLECT_BLOCKS)]
    return [*new_specs, *map(build.gateway, devnet.sites), *map(make_old, old_specs)]


async def open_project(devnet: Devnet) -> None:
    """Publish a project to the shared cluster's store, as an owner of 0.3.0 does, and wait for its first verdict."""
    async with open_account(devnet, replace(devnet.network, ipfs_api_url=devnet.sites[1].store_url)) as owner:
        project_id = await publish_project(owner, ARTEFACTS, replace(TERMS, attempt_blocks=4 * COLLECT_BLOCKS))
        await wait_for_project_open(owner.reader, project_id)


async def fetch_certificates(devnet: Devnet) -> list[CertificateIssued]:
    """Return the certificates of both sites' aggregators."""
    deployment = devnet.network.deployment
    domain = Domain(deployment.chain_id, deployment.attestation_center)
    topics = [await read_topic(BusAccess(site.broker.bootstrap_servers), Topic.CERTIFICATES) for site in devnet.sites]
    messages = [read_message(delivery, domain)[1] for topic in topics for delivery in topic]
    return [one for one in messages if isinstance(one, CertificateIssued)]
