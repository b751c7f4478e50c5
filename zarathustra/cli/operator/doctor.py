"""`zarathustra operator doctor`: run the health checks, and print each problem with its fix."""

import asyncio
import os
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import click

from zarathustra.cli.context import FOLDER, echo_json, json_option, services_network_option, wrap
from zarathustra.cli.errors import find_status
from zarathustra.cli.help_layout import CitingCommand
from zarathustra.cli.operator.checks import CHECKS, Check, CheckSkipped, Setup
from zarathustra.core.errors import ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.runtime.bus_settings import BusSettings
from zarathustra.runtime.settings import load_settings, setting
from zarathustra.sdk.network.client import open_reader
from zarathustra.sdk.network.config import NetworkFile
from zarathustra.sdk.operators.key_folder import KeyFolder
from zarathustra.system.manual import link_pages
from zarathustra.system.private_authority import share_authority_with_requests


@dataclass(frozen=True, kw_only=True)
class DoctorSettings(BusSettings):
    """The services' settings that the checks read, parsed as the services parse them."""

    formats: tuple[str, ...] = setting("as for the performer", default=())
    bases: tuple[str, ...] = setting("as for the evaluator", default=())
    ipfs_api_url: str = setting("the operator's own store, if the network file names none", default="")
    gateway_url: str = setting("as for the performer; unset on a shared cluster", default="")
    service_urls: tuple[str, ...] = setting("private ports of the services to check, besides the gateway", default=())
    peer_networks: tuple[str, ...] = setting("as for the gateway", default=())


@dataclass(frozen=True)
class Finding:
    """The result of one health check. `error` is None if it passed or was skipped."""

    check: Check
    text: str
    error: ZarathustraError | None = None
    is_skipped: bool = False

    @property
    def status(self) -> int:
        """The exit status that `operator doctor` would have if this were its only health check."""
        return find_status(self.error) if self.error else 0

    @property
    def is_rate_limited(self) -> bool:
        return self.error is not None and self.error.reason is Reason.RATE_LIMITED


@click.command(cls=CitingCommand)
@click.argument("folder", type=FOLDER)
@click.option(
    "--evaluator",
    envvar="EVALUATOR_URL",
    default="tcp:127.0.0.1:9500",
    show_default=True,
    help="Address of the evaluator service: tcp:host:port or unix:/path.",
)
@click.option("--skip", type=click.Choice([check.name for check in CHECKS]), multiple=True, help="Skip this check.")
@json_option
@services_network_option
def doctor(network: NetworkFile, folder: Path, evaluator: str, skip: tuple[str, ...], as_json: bool) -> None:
    """Check the setup of the operator whose keys are in FOLDER, and explain how to fix each problem.

    The Kafka brokers and credentials come from the KAFKA_… variables in docs/reference/settings.md, and the enabled
    formats from FORMATS. Without a network file, the command reads ETH_RPC_URLS, DEPLOYMENT_FILE and IPFS_API_URL like
    the services do, and NETWORK_ENGINES for the engines that the evaluator must support. SERVICE_URLS lists the running
    services, each as http://host:port, to ask why they are not ready.
    """
    settings = load_settings(DoctorSettings, os.environ)

    async def examine() -> list[Finding]:
        async with open_reader(network.network) as reader:
            keys, bus = KeyFolder(folder), settings.bus_access
            setup = Setup(
                keys,
                network,
                reader,
                bus,
                evaluator,
                settings.formats,
                settings.ipfs_api_url,
                has_gateway=bool(settings.gateway_url),
                has_private_peers=bool(settings.peer_networks),
                service_urls=tuple(dict.fromkeys(filter(None, (*settings.service_urls, settings.gateway_url)))),
                bases=settings.bases,
            )
            return await run_checks([check for check in CHECKS if check.name not in skip], setup)

    with share_authority_with_requests():
        findings = asyncio.run(examine())
    if as_json:
        echo_json([_to_document(finding) for finding in findings])
    else:
        click.echo("\n".join(map(_format_finding, findings)))
    statuses = {finding.status for finding in findings} - {0}
    click.get_current_context().exit(min(statuses, default=0))  # a permanent error outranks a temporary one


async def run_checks(checks: Sequence[Check], setup: Setup) -> list[Finding]:
    """Run the checks, and then repeat those that met the RPC provider's rate limit.

    The services share that limit with this command, and they use much of it while they start.
    """
    findings = [await _run_check(check, setup) for check in checks]
    return [await _run_check(finding.check, setup) if finding.is_rate_limited else finding for finding in findings]


async def _run_check(check: Check, setup: Setup) -> Finding:
    try:
        return Finding(check, await check.run(setup))
    except CheckSkipped as why:
        return Finding(check, str(why), is_skipped=True)
    except ZarathustraError as error:
        return Finding(check, str(error), error)


def _format_finding(finding: Finding) -> str:
    if finding.error is None:
        mark = "--" if finding.is_skipped else "ok"
        return f"{finding.check.name:<14}{mark}  {finding.text}"
    problem = wrap(f"{finding.text}. {finding.check.advise(finding.error)}", indent=14)
    return f"{finding.check.name:<14}{link_pages(problem)}"  # after wrapping, which would break a long address


def _to_document(finding: Finding) -> dict[str, object]:
    document = {"check": finding.check.name, "ok": finding.error is None, "message": finding.text}
    if finding.is_skipped:
        return {**document, "skipped": True}
    if finding.error is None:
        return document
    return {**document, "reason": finding.error.reason.code, "cure": link_pages(finding.check.advise(finding.error))}
