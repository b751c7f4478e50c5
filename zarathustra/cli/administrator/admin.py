"""The `zarathustra admin` command group."""

import click

from zarathustra.cli.help_layout import SectionedGroup
from zarathustra.cli.lazy import LazyCommands


@click.group(
    cls=SectionedGroup,
    commands=LazyCommands(
        {
            "deploy": "zarathustra.cli.administrator.deploy:deploy",
            "check": "zarathustra.cli.administrator.roles:check",
            "roles": "zarathustra.cli.administrator.roles:roles",
            "params": "zarathustra.cli.administrator.params:params",
            "admit": "zarathustra.cli.administrator.calls:admit",
            "expel": "zarathustra.cli.administrator.calls:expel",
            "eject": "zarathustra.cli.administrator.calls:eject",
            "open-registration": "zarathustra.cli.administrator.calls:open_registration",
            "close-registration": "zarathustra.cli.administrator.calls:close_registration",
            "deploy-adapter": "zarathustra.cli.administrator.adapter:deploy_adapter",
            "set-avs-metadata": "zarathustra.cli.administrator.adapter:set_metadata",
            "set-stake-source": "zarathustra.cli.administrator.calls:set_stake_source",
            "deploy-gateways": "zarathustra.cli.administrator.gateways:deploy_gateways",
            "deploy-market": "zarathustra.cli.administrator.markets:deploy",
            "admit-market": "zarathustra.cli.administrator.markets:admit",
            "stop-deposits": "zarathustra.cli.administrator.deposits:stop_deposits",
            "resume-deposits": "zarathustra.cli.administrator.deposits:resume_deposits",
            "pause": "zarathustra.cli.administrator.calls:pause",
            "unpause": "zarathustra.cli.administrator.calls:unpause",
            "resolve": "zarathustra.cli.administrator.calls:resolve",
            "operations": "zarathustra.cli.administrator.operations:operations",
            "execute": "zarathustra.cli.administrator.operations:execute",
            "cancel": "zarathustra.cli.administrator.operations:cancel",
        }
    ),
)
def admin() -> None:
    """Deploy and administer the contracts: admission of operators, parameters, pausing and disputes.

    If your account has the required role, a command sends its call at once. If the timelock has the role and you are a
    proposer, the call is scheduled, and a second command executes it after the timelock's delay. `zarathustra admin
    roles` shows who holds each role. Every command except `deploy` first verifies the contracts against the network
    file.
    """
