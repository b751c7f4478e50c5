"""The `zarathustra admin` command group."""

import click

from zarathustra.cli.administrator.adapter import deploy_adapter, set_metadata
from zarathustra.cli.administrator.calls import (
    admit,
    close_registration,
    eject,
    expel,
    open_registration,
    pause,
    resolve,
    set_stake_source,
    unpause,
)
from zarathustra.cli.administrator.deploy import deploy
from zarathustra.cli.administrator.deposits import resume_deposits, stop_deposits
from zarathustra.cli.administrator.gateways import deploy_gateways
from zarathustra.cli.administrator.markets import admit as admit_market
from zarathustra.cli.administrator.markets import deploy as deploy_market
from zarathustra.cli.administrator.operations import cancel, execute, operations
from zarathustra.cli.administrator.params import params
from zarathustra.cli.administrator.roles import check, roles
from zarathustra.cli.help_layout import SectionedGroup


@click.group(cls=SectionedGroup)
def admin() -> None:
    """Deploy and administer the contracts: admission of operators, parameters, pausing and disputes.

    If your account has the required role, a command sends its call at once. If the timelock has the role and you are a
    proposer, the call is scheduled, and a second command executes it after the timelock's delay. `zarathustra admin
    roles` shows who holds each role. Every command except `deploy` first verifies the contracts against the network
    file.
    """


for command in (
    deploy,
    check,
    roles,
    params,
    admit,
    expel,
    eject,
    open_registration,
    close_registration,
    deploy_adapter,
    set_metadata,
    set_stake_source,
    deploy_gateways,
    deploy_market,
    admit_market,
    stop_deposits,
    resume_deposits,
    pause,
    unpause,
    resolve,
    operations,
    execute,
    cancel,
):
    admin.add_command(command)
