"""The `zarathustra submission` command group."""

import click

from zarathustra.cli.first_steps import FirstStepsGroup
from zarathustra.cli.lazy import LazyCommands


@click.group(
    cls=FirstStepsGroup,
    commands=LazyCommands(
        {
            "quote": "zarathustra.cli.contributor.follow:quote",
            "dry-run": "zarathustra.cli.contributor.dry_run:dry_run",
            "submit": "zarathustra.cli.contributor.submit:submit",
            "resume": "zarathustra.cli.contributor.submit:resume",
            "list": "zarathustra.cli.contributor.listing:list_command",
            "show": "zarathustra.cli.contributor.follow:show",
            "watch": "zarathustra.cli.contributor.follow:watch",
            "extend": "zarathustra.cli.contributor.extend:extend_command",
            "sign-reveal": "zarathustra.cli.contributor.signed:sign",
            "send-reveal": "zarathustra.cli.contributor.signed:send",
            "sign-entry": "zarathustra.cli.contributor.entries:consent",
            "pay-entry": "zarathustra.cli.contributor.entries:pay",
            "dispute": "zarathustra.cli.contributor.dispute:dispute",
            "notify": "zarathustra.cli.contributor.free_entry:notify_command",
            "deliver": "zarathustra.cli.contributor.free_entry:deliver",
            "write-up": "zarathustra.cli.contributor.write_up:write_up",
            "choose": "zarathustra.cli.contributor.choosing:choose",
            "refund": "zarathustra.cli.contributor.refund:refund",
        }
    ),
)
def submission() -> None:
    """Test and submit entries, and track their results."""
