"""`zarathustra completion`: shell tab completion for commands and options."""

import click
from click.shell_completion import get_completion_class

SHELLS = ("bash", "zsh", "fish")


@click.command()
@click.argument("shell", type=click.Choice(SHELLS))
@click.pass_context
def completion(context: click.Context, shell: str) -> None:
    """Print the tab-completion script for SHELL. For bash: `source <(zarathustra completion bash)`."""
    found = get_completion_class(shell)
    if found is None:
        raise click.BadParameter(f"no completion for {shell!r}")
    click.echo(found(context.find_root().command, {}, "zarathustra", "_ZARATHUSTRA_COMPLETE").source())
