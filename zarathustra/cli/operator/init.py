"""`zarathustra operator init`: create keys, register an operator, and write its Compose or Helm configuration."""

import asyncio
import os
import re
import shlex
import sys
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import click

from zarathustra.bus.kafka.access import BusAccess
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.factory import insist
from zarathustra.chain.sending.flights import Transaction
from zarathustra.chain.standing import fetch_standing
from zarathustra.chain.stored import OperatorStatus
from zarathustra.cli import start
from zarathustra.cli.context import AMOUNT, FILE, FOLDER, PASSWORD_FILE, Account, Steps, json_option
from zarathustra.cli.extras import require_package
from zarathustra.cli.help_layout import SectionedCommand
from zarathustra.cli.hosting import image_option, parse_domain
from zarathustra.cli.operator.restaking import build_document, describe_restaking, restake_option
from zarathustra.cli.operator.stake import parse_stake, read_stake_token, run_with_account
from zarathustra.cli.paying import open_payment, paying_once
from zarathustra.cli.reader.config import NETWORK_SOURCE, adopt_network, find_or_create_profile, private_option
from zarathustra.cli.running import read
from zarathustra.cli.server_check import other_server_option, validate_server, warn_about_server
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.formatting.amounts import Token, format_ether
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Topic, Wei
from zarathustra.files.user_files import write_file
from zarathustra.runtime.bus_settings import BusSettings
from zarathustra.runtime.settings import PREFIX, Secret, load_settings
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.config import NetworkFile, save_network
from zarathustra.sdk.network.published import find_website
from zarathustra.sdk.operators.compose import ENV_FILE, Compose
from zarathustra.sdk.operators.joining import (
    Costs,
    add_restaking,
    fetch_costs,
    fetch_obstacles,
    register_keys,
)
from zarathustra.sdk.operators.key_folder import KeyFolder, create_keys
from zarathustra.sdk.operators.kubernetes import VALUES_FILE, Kubernetes
from zarathustra.sdk.operators.node_probe import probe_nodes
from zarathustra.sdk.operators.restaking import Restaking, fetch_restaking, restake
from zarathustra.sdk.operators.service_settings import ServiceSettings, build_settings, build_site_settings
from zarathustra.sdk.operators.settings_check import (
    find_authority_refusal,
    find_platform_refusal,
    list_setting_problems,
)
from zarathustra.sdk.operators.transactions import fetch_operator_set_entry
from zarathustra.system.private_authority import AUTHORITY_VARIABLE

POLL_SECONDS: Final = 3.0
NODES: Final = "ETH_RPC_URLS"
NODE_SETTINGS: Final = frozenset({NODES, f"{NODES}_FILE"})
BROKERS: Final = "KAFKA_BOOTSTRAP_SERVERS"


def _parse_overrides(_context: click.Context, _parameter: click.Parameter, texts: tuple[str, ...]) -> dict[str, str]:
    if not all(re.fullmatch("[A-Z][A-Z0-9_]+=.*", text) and text.isprintable() for text in texts):
        raise click.BadParameter("expected NAME=VALUE, such as WORKERS=2")
    return {name: value for name, _, value in (text.partition("=") for text in texts)}


@click.command(cls=SectionedCommand)
@click.argument("folder", type=FOLDER, required=False)
@click.option(
    "--for",
    "platform",
    type=click.Choice(["compose", "kubernetes"]),
    help="Where the services run. Default: compose.",
)
@click.option(
    "--network",
    envvar="ZARATHUSTRA_NETWORK",
    type=NETWORK_SOURCE,
    metavar="URL|FILE",
    help="The network's website or its file.",
)
@private_option
@click.option("--domain", callback=parse_domain, help="Your gateway's domain name. Compose then also runs a TLS proxy.")
@click.option(
    "--kafka",
    help="Shared brokers, host:port, comma-separated. Default: KAFKA_BOOTSTRAP_SERVERS, or a broker of your own.",
)
@click.option("--stake", metavar="AMOUNT", help="Your deposit, such as '32 ETH'. Default: the network's minimum.")
@restake_option
@click.option(
    "--gas",
    type=AMOUNT,
    default="0.1 ETH",
    show_default=True,
    help="Gas money for the signing account and the keeper's account, each.",
)
@image_option
@click.option("--namespace", default="zarathustra", show_default=True, help="The Kubernetes namespace.")
@click.option(
    "--set",
    "overrides",
    metavar="NAME=VALUE",
    multiple=True,
    callback=_parse_overrides,
    help="A setting of the services, such as your own ETH_RPC_URLS. Can be repeated.",
)
@click.option("--no-check", is_flag=True, help="Do not try the RPC nodes, if only your containers can reach them.")
@other_server_option
@click.option("--wait", is_flag=True, help="Wait until your account is funded and admitted.")
@click.option("--yes", is_flag=True, help="Do not ask for confirmation. Required without a terminal.")
@click.option("--key-file", type=FILE, help="The keystore that pays the stake. Default: your profile's, or a new one.")
@click.option("--password-file", type=PASSWORD_FILE, help="The file with its password. If omitted, you are prompted.")
@json_option
def init(folder: Path | None, wait: bool, yes: bool, as_json: bool, **options: Any) -> None:
    """Set up an operator in FOLDER: keys, gas, registration, and the files for compose or Helm.

    It lists what is missing, asks before it pays or copies keys to a cluster, and prints the command that starts the
    services. It is safe to run again: finished steps are skipped, and keys are never overwritten. FOLDER is
    my-operator by default.

    The operator gets its own Kafka broker, store and gateway. With --kafka, it joins a shared cluster instead, with the
    login in the KAFKA_… variables of docs/reference/settings.md.
    """
    require_package("aiokafka")
    folder = folder or Path("my-operator")
    is_elsewhere = options["other_server"] or options["platform"] == "kubernetes"
    may_be_registered = folder.exists()
    if not may_be_registered:
        validate_server(is_elsewhere=is_elsewhere)  # before any key is created
    setup = _open_setup(folder, Steps(as_json=as_json), options)
    costs, upload = setup.check(is_waiting=wait)
    if may_be_registered:
        check_kernel = validate_server if costs.is_due else warn_about_server
        check_kernel(is_elsewhere=is_elsewhere)
    setup.show_plan(costs, upload)
    if (costs.is_due or upload) and not yes:
        if as_json or not sys.stdin.isatty():
            raise click.UsageError("cannot ask for confirmation here; nothing is missing, so add --yes to continue")
        click.confirm("continue", abort=True)
    setup.install()  # before paying, so that an error from Kafka or the cluster costs nothing
    if costs.is_due:
        setup.pay(costs)
    setup.show_next_steps()


@dataclass(frozen=True)
class Setup:
    """The steps of `operator init`: check prerequisites, write the configuration, pay, and print what to do next.

    `bus` holds the credentials for a shared Kafka cluster, or the error if the Kafka settings are invalid. It is None
    if the operator runs its own broker, which does not exist yet.
    """

    steps: Steps
    network: NetworkFile
    account: Account
    platform: Compose | Kubernetes
    bus: BusAccess | Invalid | None
    settings: ServiceSettings
    token: Token  # of the stake
    stake: Wei
    gas: Wei
    percent: int | None  # share of the delegated EigenLayer stake to allocate; None without --restake
    rpc_urls: bytes = field(default=b"", repr=False)  # to be saved; empty if those of an earlier run stay
    checks_nodes: bool = True
    checks_settings: bool = False

    @property
    def keys(self) -> KeyFolder:
        return self.platform.keys

    def check(self, *, is_waiting: bool) -> tuple[Costs, str | None]:
        """Check the prerequisites of `operator init`, and return the costs and the destination of the keys.

        The destination is the Kubernetes Secret that the keys would be copied to, or None if no copy is needed.

        Raises Invalid listing all missing prerequisites.
        """
        missing, upload = self.settings.find_unreachable() | self._check_kafka(), None
        if "kafka" in missing and isinstance(self.bus, Invalid):
            missing.pop("KAFKA_BOOTSTRAP_SERVERS", None)
        if self.checks_settings and not missing:  # the services would only repeat what is missing
            missing |= self._check_settings()
        if refusal := find_authority_refusal(self.settings):
            missing[AUTHORITY_VARIABLE] = refusal
        elif self.checks_nodes and self.rpc_urls and NODES not in missing:
            missing |= self._check_nodes()
        try:
            upload = self.platform.find_upload()
        except Invalid as error:
            missing["cluster"] = error.message
        missing |= self._check_no_other_installation(is_uploaded=upload is None)
        owner = self.account.address
        costs, obstacles = read(self.network.network, lambda reader: self._fetch_costs(reader, owner))
        for name, advice in (missing | obstacles).items():
            self.steps.add("missing", f"{name}: {advice}")
        if missing or (obstacles and not is_waiting):
            names, details = ", ".join(missing | obstacles), missing | obstacles if self.steps.as_json else {}
            raise Invalid(
                Reason.BAD_SETTING, f"missing {names}. Nothing was paid: fix that, and run this again", **details
            )
        if obstacles:
            self.steps.add("waiting", "you can stop with Ctrl-C, and run the same command later")
        while obstacles:
            time.sleep(POLL_SECONDS)
            costs, obstacles = read(self.network.network, lambda reader: self._fetch_costs(reader, owner))
        return costs, upload

    async def _fetch_costs(self, reader: Reader, owner: Address) -> tuple[Costs, dict[str, str]]:
        costs = await fetch_costs(reader, self.network.record, self.keys, stake=self.stake, gas=self.gas)
        if self.percent is not None:
            costs = await add_restaking(reader, costs, self.keys, owner=owner, percent=self.percent)
        return costs, await fetch_obstacles(reader, self.network.record, owner, costs)

    def _check_no_other_installation(self, *, is_uploaded: bool) -> dict[str, str]:
        """Report a problem if these keys were already set up for another platform, cluster or namespace."""
        for file in (self.keys.path / ENV_FILE, self.keys.path / VALUES_FILE):
            if file.exists() and not (file == self.platform.file and is_uploaded):
                risk = "these keys were set up elsewhere, and two validators with one voting key are slashed"
                return {"move": f"{risk}. Stop the old one, move its votes (`export-votes`), then delete {file}"}
        return {}

    def _check_settings(self) -> dict[str, str]:
        problems = "; ".join(list_setting_problems(self.platform, self.settings, start.FOLDER))
        refusal = problems or find_platform_refusal(self.platform, self.settings, start.FOLDER)
        return {"settings": refusal} if refusal else {}

    def _check_nodes(self) -> dict[str, str]:
        urls, authority = Secret(self.rpc_urls.decode()), self.settings.files.get(AUTHORITY_VARIABLE)
        faults = asyncio.run(probe_nodes(urls, self.network.record, authority=authority))
        for fault in faults:
            if fault.may_be_internal:
                advice = "Continue only if your containers reach it and, for HTTPS, can verify its certificate"
                self.steps.add("warning", f"{fault.text}. {advice}", unchecked=NODES)
        if wrong := "; ".join(fault.text for fault in faults if not fault.may_be_internal):
            fix = f"Pass the right URL and API key with --set {NODES}=…, or --no-check if only your containers reach it"
            return {NODES: f"{wrong}. {fix}"}
        return {}

    def _check_kafka(self) -> dict[str, str]:
        from zarathustra.bus.kafka.admin import fetch_missing_topics

        if self.bus is None:
            return {}
        if isinstance(self.bus, Invalid):
            return {"kafka": f"{self.bus.message}: pass --kafka, and set the KAFKA_… variables of your login"}
        try:
            is_hidden = asyncio.run(fetch_missing_topics(self.bus, [Topic.ATTESTATIONS]))
        except ZarathustraError as error:
            return {"kafka": f"{error}: check --kafka, and the KAFKA_… variables of your login"}
        user, operator = shlex.quote(self.bus.username or "USER"), format_address(Address(self.keys.operator_id))
        grant = f"ask Kafka's administrators to run `zarathustra topics acl {user} --operator {operator} --apply`"
        return {"kafka": f"you cannot see the network's topics: {grant}"} if is_hidden else {}

    def show_plan(self, costs: Costs, upload: str | None) -> None:
        if self.bus is None and not self.platform.file.exists():
            self.steps.add("site", "its own Kafka broker, store and gateway")
        if costs.stake:
            stake = self.token.format(costs.stake)
            self.steps.add("stake", f"{stake} on chain {self.network.record.chain_id}", stake=costs.stake)
        if (plan := costs.restaking) and plan.is_due:
            restaked = self.token.format(plan.amount)
            self.steps.add("restake", f"{restaked}; slashed tokens go to {format_address(plan.adapter.recipient)}")
        for account, amount in costs.transfers.items():
            self.steps.add("gas", f"{format_ether(amount)} to {format_address(account)}")
        if costs.is_due:
            self.steps.add("fees", f"at most {format_ether(costs.max_fees)}")
        if upload:
            self.steps.add("copy keys to", upload)

    def install(self) -> None:
        """Create the Kafka topics and write the settings file.

        An existing file is kept, as the user may have edited it. RPC URLs are stored outside it, and can change.
        """
        from zarathustra.bus.kafka.operator_topics import create_operator_topics

        if isinstance(self.bus, BusAccess):
            created = asyncio.run(create_operator_topics(self.bus, self.keys.operator_id))
            self.steps.add("topics", f"{len(created)} created" if created else "all exist", topics=created)
        file = self.platform.file
        if file.exists():
            if self.rpc_urls and self.platform.replace_secret(NODES, self.rpc_urls):
                self.steps.add("RPC URLs", "replaced: restart the services if they are running", replaced=NODES)
            self.steps.add("settings", f"{file} is kept: to apply other options, delete it first", file=str(file))
            return
        self.platform.install(self.settings)
        write_file(file, self.platform.format_file(self.settings).encode())  # written last, to mark the step as done
        self.steps.add("settings", file, file=str(file))

    def pay(self, costs: Costs) -> None:
        record, owner = self.network.record, self.account.address
        transfers = [Transaction(account, b"", amount) for account, amount in costs.transfers.items()]
        payments = [
            open_payment(record.deployment, owner, f"gas for {format_address(account)}", amount)
            for account, amount in costs.transfers.items()
        ]

        async def fund_and_register(client: Client) -> None:
            for transfer, payment in zip(transfers, payments, strict=True):
                await client.sender.send_once(transfer, payment)
            if costs.stake:  # needs no payment journal, because the contract rejects a second registration
                await register_keys(client, self.keys, stake=costs.stake, stake_token=record.parameters.stake_token)
            if costs.restaking:
                await restake(client, self.keys.operator_id, costs.restaking)

        with paying_once(*payments, as_json=self.steps.as_json):
            run_with_account(fund_and_register, network=self.network, account=self.account)

    def show_next_steps(self) -> None:
        async def describe(reader: Reader) -> tuple[str, str]:
            standing = await fetch_standing(reader.rpc, reader.deployment, self.keys.operator_id)
            if standing.record.status is OperatorStatus.NONE:
                raise Retry(Reason.RPC_ERROR, "the RPC node does not show the registration yet")
            stake = self.token.format(standing.record.stake)
            if await fetch_operator_set_entry(reader, standing):
                return stake, f"in operator set {standing.set_version}"
            return stake, f"from the first operator set sealed after block {standing.record.active_from}"

        stake, votes = read(self.network.network, lambda reader: insist(lambda: describe(reader)))
        self.steps.add("registered", f"with {stake}")
        self.steps.add("votes", votes)
        if self.percent is not None:
            self._show_restaking()
        run, check = self.platform.list_commands(start.FOLDER / "deploy")
        self.steps.add("start it with", shlex.join(run), start=run)
        if self.bus is None:
            domain = self.platform.domain if isinstance(self.platform, Compose) else None
            url = f"https://{domain or 'YOUR-GATEWAY'}"
            publish = ["zarathustra", "operator", "set-gateway", str(self.keys.path), url]
            self.steps.add("publish it with", shlex.join(publish), publish=publish)
        self.steps.add("check it with", shlex.join(check), check=check)
        self.steps.finish()

    def _show_restaking(self) -> None:
        async def fetch(reader: Reader) -> Restaking | None:
            standing = await fetch_standing(reader.rpc, reader.deployment, self.keys.operator_id)
            return await fetch_restaking(reader, standing.operator)

        restaking, parameters = read(self.network.network, fetch), self.network.record.parameters
        self.steps.note(restaking=build_document(restaking, parameters))
        for name, text in describe_restaking(restaking, parameters, self.token).items():
            self.steps.add(name, text)


def _open_setup(folder: Path, steps: Steps, options: Mapping[str, Any]) -> Setup:
    """Load or create the owner's account and the operator's keys, and collect the command's options."""
    network, account = find_or_create_profile(options["network"], options["key_file"], options["password_file"])
    token = read_stake_token(network)
    stake = network.record.parameters.min_stake if options["stake"] is None else parse_stake(options["stake"], token)
    bus = _load_shared_bus(network, options)
    is_compose = options["platform"] != "kubernetes"
    if options["domain"] and not (is_compose and bus is None):
        raise click.UsageError("--domain is for a gateway of your own under Compose; with Helm, set gateway.domain")
    keys = _open_keys(folder, steps)
    if isinstance(options["network"], NetworkFile) and not adopt_network(network):
        save_network(network, saved := folder / "network.json")
        steps.add(
            "your profile", f"keeps its other network: pass --network {shlex.quote(str(saved))} to later commands"
        )
    steps.add("account", f"{format_address(account.address)} (owns the stake)", account=account.address)
    steps.add("its keystore", f"{account.key_file} (back it up)")
    (repository, tag), namespace = options["image"], options["namespace"]
    platform = (
        Compose(keys, repository, tag, options["domain"], website=find_website(network.network))
        if is_compose
        else Kubernetes(keys, repository, tag, namespace)
    )
    if bus is None:
        settings = build_site_settings(network, keys.operator_id, platform.site_addresses, options["overrides"])
    else:
        settings = build_settings(network, bus if isinstance(bus, BusAccess) else None, options["overrides"])
    saves_nodes = not platform.file.exists() or options["overrides"].keys() & NODE_SETTINGS
    saves_other_overrides = not platform.file.exists() and bool(options["overrides"].keys() - NODE_SETTINGS)
    return Setup(
        steps=steps,
        network=network,
        account=account,
        platform=platform,
        bus=bus,
        settings=settings,
        token=token,
        stake=stake,
        gas=options["gas"],
        percent=options["percent"],
        rpc_urls=settings.files.get(NODES, b"") if saves_nodes else b"",
        checks_nodes=not options["no_check"],
        checks_settings=saves_other_overrides and sys.platform == "linux",  # the services' code loads only there
    )


def _load_shared_bus(network: NetworkFile, options: Mapping[str, Any]) -> BusAccess | Invalid | None:
    """Return the login for a shared Kafka cluster, or its error. None if the operator can have a broker of its own."""
    variables = {**os.environ, **({BROKERS: options["kafka"]} if options["kafka"] else {})}
    is_shared = variables.get(BROKERS) or variables.get(PREFIX + BROKERS) or BROKERS in options["overrides"]
    if not is_shared and network.record.gateways is not None:
        return None
    try:
        return load_settings(BusSettings, variables).bus_access
    except Invalid as error:
        return error


def _open_keys(folder: Path, steps: Steps) -> KeyFolder:
    keys = KeyFolder(folder)
    is_new = not keys.signing_file.exists()
    if is_new:
        create_keys(folder)
        write_file(folder / ".gitignore", b"*\n")
    else:
        keys.validate()  # gas money sent to a key that cannot be decrypted would be lost
    steps.add("keys", f"{folder} ({'new; ' if is_new else ''}back it up)")
    steps.add("operator", format_address(Address(keys.operator_id)), operator=keys.operator_id)
    return keys
