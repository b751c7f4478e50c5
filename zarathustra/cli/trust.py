"""The option --trust-owner, which `project check` and `submission dry-run` share."""

import click

trust_owner_option = click.option(
    "--trust-owner",
    is_flag=True,
    help="On a machine without a sandbox, run the project's evaluator.py anyway. It can then do anything that you can.",
)
