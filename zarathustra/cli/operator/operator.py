"""The `zarathustra operator` command group."""

import click

from zarathustra.cli.help_layout import SectionedGroup
from zarathustra.cli.lazy import LazyCommands


@click.group(
    cls=SectionedGroup,
    commands=LazyCommands(
        {
            "check-server": "zarathustra.cli.server_check:check_server",
            "init": "zarathustra.cli.operator.init:init",
            "keygen": "zarathustra.cli.operator.keys:keygen",
            "fund": "zarathustra.cli.operator.keys:fund",
            "register": "zarathustra.cli.operator.stake:register",
            "set-gateway": "zarathustra.cli.operator.gateway:set_gateway",
            "seal": "zarathustra.cli.operator.stake:seal",
            "status": "zarathustra.cli.operator.stake:status",
            "doctor": "zarathustra.cli.operator.doctor:doctor",
            "top-up": "zarathustra.cli.operator.stake:top_up",
            "claim": "zarathustra.cli.operator.stake:claim",
            "share-fees": "zarathustra.cli.operator.backing:share",
            "unjail": "zarathustra.cli.operator.stake:unjail",
            "publish-key": "zarathustra.cli.operator.keys:publish_key",
            "rotate": "zarathustra.cli.operator.keys:rotate",
            "deregister": "zarathustra.cli.operator.stake:deregister",
            "withdraw-stake": "zarathustra.cli.operator.stake:withdraw_stake",
            "release-slot": "zarathustra.cli.operator.stake:release_slot",
            "back": "zarathustra.cli.operator.backing:back",
            "read-backing": "zarathustra.cli.operator.backing:read",
            "slash-backing": "zarathustra.cli.operator.backing:slash",
            "export-env": "zarathustra.cli.operator.keys:export_env",
            "export-votes": "zarathustra.cli.operator.votes:export_votes",
            "import-votes": "zarathustra.cli.operator.votes:import_votes",
        }
    ),
)
def operator() -> None:
    """Set up and manage an operator: keys, stake, status and health checks."""
