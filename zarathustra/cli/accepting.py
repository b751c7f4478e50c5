"""The --accept and --force options of every command that runs checks."""

from collections.abc import Callable
from functools import wraps
from typing import Any, Final, cast

import click

from zarathustra.core.findings import parse_accept

accept_option: Final = click.option(
    "--accept",
    metavar="RULE",
    multiple=True,
    help="Go on despite the findings of this rule, whose id a refusal shows. Repeat it, or use commas.",
)
force_option: Final = click.option(
    "--force", is_flag=True, help="Accept every objection, unless you would lose your work or pay twice."
)


def accept_options[F: Callable[..., Any]](command: F) -> F:
    """Add --accept and --force. The command receives the rules that they waive as `accepted`."""

    @accept_option
    @force_option
    @wraps(command)
    def with_accepted(*args: Any, accept: tuple[str, ...], force: bool, **options: Any) -> Any:
        return command(*args, accepted=parse_accept(accept, force=force), **options)

    return cast(F, with_accepted)
