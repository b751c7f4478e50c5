"""The `zarathustra operator` command group."""

import click

from zarathustra.cli.help_layout import SectionedGroup
from zarathustra.cli.operator.backing import back, read, share, slash
from zarathustra.cli.operator.doctor import doctor
from zarathustra.cli.operator.gateway import set_gateway
from zarathustra.cli.operator.init import init
from zarathustra.cli.operator.keys import export_env, fund, keygen, rotate
from zarathustra.cli.operator.stake import (
    claim,
    deregister,
    register,
    release_slot,
    seal,
    status,
    top_up,
    unjail,
    withdraw_stake,
)
from zarathustra.cli.operator.votes import export_votes, import_votes
from zarathustra.cli.server_check import check_server


@click.group(cls=SectionedGroup)
def operator() -> None:
    """Set up and manage an operator: keys, stake, status and health checks."""


for command in (
    check_server,
    init,
    keygen,
    fund,
    register,
    set_gateway,
    seal,
    status,
    doctor,
    top_up,
    claim,
    share,
    unjail,
    rotate,
    deregister,
    withdraw_stake,
    release_slot,
    back,
    read,
    slash,
    export_env,
    export_votes,
    import_votes,
):
    operator.add_command(command)
