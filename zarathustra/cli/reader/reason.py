"""`zarathustra reason`: explains a reason code."""

import click

from zarathustra.cli.output import echo_json, json_option
from zarathustra.core.reasons import Reason


@click.command()
@click.argument("code")
@json_option
def reason(code: str, as_json: bool) -> None:
    """Explain a reason code from a log, a metric, a dead letter or a report."""
    try:
        known = Reason.from_code(code)
    except KeyError:
        raise click.BadParameter(f"no reason has the code {code!r}") from None
    if as_json:
        echo_json({"code": known.code, "short": known.short, "long": known.long})
    else:
        click.echo(f"{known.code}: {known.short}\n{known.long}")
