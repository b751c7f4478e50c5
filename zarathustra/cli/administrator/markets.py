"""`zarathustra admin deploy-market` and `admit-market`: add new market contracts that share the same operators."""

import shlex
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from zarathustra.chain import abi
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deploy import deploy_market
from zarathustra.chain.deployments.deployment import MAX_MARKET, DeploymentRecord, MarketRecord, to_document
from zarathustra.chain.deployments.fitness import validate_chain
from zarathustra.chain.governing import administration
from zarathustra.cli.administrator.calls import administrate, call_options, make_call, read_verified
from zarathustra.cli.context import NEW_FILE, Account, StrictIntRange, echo_command_result, owner_options
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.user_files import reserve_file
from zarathustra.sdk.administration.calls import Administrator
from zarathustra.sdk.administration.new_market import validate_recipients
from zarathustra.sdk.network.config import NetworkFile, dump_network

number_argument = click.argument("number", type=StrictIntRange(1, MAX_MARKET))


@click.command("deploy-market")
@number_argument
@click.option("--out", type=NEW_FILE, required=True, help="Where to write the network file with the new market.")
@owner_options
def deploy(network: NetworkFile, account: Account, number: int, out: Path, as_json: bool) -> None:
    """Deploy an additional market, numbered NUMBER, for the network's operators.

    Existing projects continue in their own markets. The new market supports hidden test sets, even if the older ones do
    not. Your account pays for up to nine transactions and gets no role. Operators then restart their services with the
    new file's deployment, which publishes their keys for sealed models. After `zarathustra admin admit-market`,
    everybody else can use the new file.

    ETH and the network file's tokens keep their minimum fees and prize caps. If the command stops early, run it again
    with the same key: it pays only for the missing contracts.
    """
    if number in [market.number for market in network.record.markets]:
        raise Invalid(Reason.BAD_SETTING, "the network file already has a market with this number", number=number)

    async def check_chain_and_deploy(administrator: Administrator) -> DeploymentRecord:
        await validate_chain(administrator.rpc)
        tokens = network.tokens.values()
        return await deploy_market(administrator.sender, administrator.rpc, network.record, number, tokens=tokens)

    with reserve_file(out) as write:
        record = administrate(network, account, check_chain_and_deploy)
        write(dump_network(replace(network, record=record)))
    rows = {name: format_address(address) for name, address in find_market(record, number).addresses.items()}
    then_run = f"zarathustra admin admit-market {number} --network {shlex.quote(str(out))}"
    echo_command_result(to_document(record), {**rows, "written to": out, "then run": then_run}, as_json=as_json)


@click.command("admit-market")
@number_argument
@call_options
def admit(network: NetworkFile, number: int, **options: Any) -> None:
    """Allow market NUMBER of the network file to open tasks. It can never be replaced or removed.

    New projects are created in the newest market. Requires the PARAMETERS role. A market that seals models is refused
    until a quorum of the operators have published their keys.
    """
    market = find_market(network.record, number)
    if network.record.find_release_of(market).seals_models:
        read_verified(network, lambda rpc: validate_recipients(rpc, network.record.deployment))
    make_call(administration.admit_market(number, market.addresses[abi.AVS_LOGIC]), network=network, **options)


def find_market(record: DeploymentRecord, number: int) -> MarketRecord:
    """Return the deployment record of an additional market contract. Raises Invalid(BAD_SETTING) if there is none."""
    for market in record.markets:
        if market.number == number:
            return market
    raise Invalid(Reason.BAD_SETTING, "the network file has no market with this number", number=number)
