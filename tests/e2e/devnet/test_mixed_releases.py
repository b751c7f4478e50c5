"""End-to-end test of a site that runs the previous release, from git, beside one that runs this release."""

import asyncio
import os
import sys
from dataclasses import replace
from pathlib import Path

import pytest
from rich.console import Console

from devnet.accounts import open_account
from devnet.example import load_artefacts, shorten_evaluation
from devnet.network import Devnet, SpecBuilder, start_services
from devnet.resume import keep_devnet
from devnet.running.processes import ProcessSpec
from devnet.running.progress import Progress
from tests.kit.publishing import publish_project
from tests.kit.released_code import LAST_RELEASE, extract_runnable_release
from tests.kit.simnet.projects import TERMS
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.reading import read_topic
from zarathustra.core.digests import Domain
from zarathustra.core.messages import CertificateIssued
from zarathustra.core.types import Topic
from zarathustra.runtime.records import read_message
from zarathustra.sdk.network.polling import wait_for_project_open

COLLECT_BLOCKS = 30  # an aggregator waits this long for the third vote, and no longer once it has arrived
MAX_TASKS = 25  # the new operator performs none of them once in 25,000 runs
TASK_SECONDS = 300.0
FOUNDING = """
import asyncio, pathlib, sys
from rich.console import Console
from devnet.resume import keep_devnet
from devnet.running.progress import Progress

async def found():
    async with keep_devnet(pathlib.Path(sys.argv[1]), Progress(Console()), chain_name=None, site_count=2):
        pass

asyncio.run(found())
"""


@pytest.mark.slow
async def test_old_and_new_operators_sign_one_certificate(tmp_path: Path) -> None:
    code = extract_runnable_release(LAST_RELEASE, tmp_path / "release")
    folder, progress = tmp_path / "network", Progress(Console())
    await found_network(folder, code)
    async with keep_devnet(folder, progress, chain_name=None, site_count=2) as devnet:
        await start_services(devnet, progress, choose_specs(devnet, code))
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


async def found_network(folder: Path, code: Path) -> None:
    """Found a network with the release in `code`, which cannot read the deployment file of later contracts."""
    folder.mkdir()  # noqa: ASYNC240  # nothing else runs
    environment = os.environ | {"PYTHONPATH": str(code), "PYTHONSAFEPATH": "1"}
    founding = await asyncio.create_subprocess_exec(sys.executable, "-c", FOUNDING, folder, env=environment)
    assert await founding.wait() == 0


def choose_specs(devnet: Devnet, code: Path) -> list[ProcessSpec]:
    """Run the first site from this release, and the second from `code`. Each uses the other release's evaluator."""
    build, (new, *old) = SpecBuilder(devnet), devnet.operators
    old_evaluator = build.service("evaluator-old", "services.evaluator")
    old_url = f"tcp:{old_evaluator.environment['ZARATHUSTRA_HTTP_LISTEN']}"
    old_specs = [old_evaluator, build.gateway(devnet.sites[1]), build.aggregator(old[0], COLLECT_BLOCKS)]
    old_specs += [service(keys) for keys in old for service in (build.performer, build.validator)]
    return [
        build.service("evaluator", "services.evaluator"),
        build.gateway(devnet.sites[0]),
        build.indexer(),
        build.aggregator(new, COLLECT_BLOCKS),
        *(change(service(new), ZARATHUSTRA_EVALUATOR_URL=old_url) for service in (build.performer, build.validator)),
        *(change(spec, PYTHONPATH=str(code), PYTHONSAFEPATH="1") for spec in old_specs),
    ]


def change(spec: ProcessSpec, **variables: str) -> ProcessSpec:
    return replace(spec, environment={**spec.environment, **variables})


async def open_project(devnet: Devnet) -> None:
    """Publish a project through the gateways, and wait for its first verdict."""
    async with open_account(devnet, devnet.network) as owner:
        artefacts = shorten_evaluation(load_artefacts())
        project_id = await publish_project(owner, artefacts, replace(TERMS, attempt_blocks=4 * COLLECT_BLOCKS))
        await wait_for_project_open(owner.reader, project_id)


async def fetch_certificates(devnet: Devnet) -> list[CertificateIssued]:
    """Return the certificates of both sites' aggregators."""
    deployment = devnet.network.deployment
    domain = Domain(deployment.chain_id, deployment.attestation_center)
    topics = [await read_topic(BusAccess(site.broker.bootstrap_servers), Topic.CERTIFICATES) for site in devnet.sites]
    messages = [read_message(delivery, domain)[1] for topic in topics for delivery in topic]
    return [one for one in messages if isinstance(one, CertificateIssued)]
