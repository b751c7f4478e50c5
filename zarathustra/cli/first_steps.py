"""The few commands that each role needs, which --help shows after the list of commands."""

from collections.abc import Mapping
from typing import Final

import click

from zarathustra.cli.help_layout import SectionedGroup

# The shortest path of each role, in order.
FIRST_STEPS: Final[Mapping[str, Mapping[str, str]]] = {
    "To pay for better weights, as an owner": {
        "config init --network URL": "Create your account. URL is a network's website.",
        "project init FOLDER --module FILE:CLASS \\\n      --weights FILE --evaluator FILE --goal VALUE": (
            "Package your PyTorch module and its test."
        ),
        "project check FOLDER": "Test it as operators will, for free.",
        "project publish FOLDER": "Deposit the reward, and open for submissions.",
        "project watch NUMBER": "Follow the improvements.",
    },
    "To earn rewards, as a contributor": {
        "config init --network URL": "Create the account that pays your bonds.",
        "project pull NUMBER": "Download the champion and a training script.",
        "submission dry-run NUMBER FILE": "Score your weights, for free.",
        "submission submit NUMBER FILE": "Pay the bond, and have operators score them.",
        "account withdraw": "Collect your reward and your bond.",
    },
    "To enter a competition": {
        "network add NAME URL": "Connect. URL is the competition's website.",
        "project list": "Find a competition and its number.",
        "project pull NUMBER": "Download its data and rules.",
        "submission dry-run NUMBER FILE": "Check your file, for free.",
        "submission submit NUMBER FILE": "Enter. Add --pay-to WALLET for the prize.",
        "submission list": "See your entries and their scores.",
    },
    "To host one": {
        "config init --network URL": "Create the account that pays the prize.",
        'project init FOLDER --data FILE --target COLUMN \\\n      --holdout 0.3 --deadline 30d --prize "1 ETH"': (
            "Hide a test set, and train a baseline."
        ),
        "project publish FOLDER": "Deposit the prize, and open for entries.",
        "project release-test-set NUMBER": "Publish the test set after the deadline.",
        "project leaderboard NUMBER": "See the ranking and the winner.",
        "project predict NUMBER FILE": "Run the winner on new data.",
    },
    "To teach a class": {
        "project init FOLDER --data FILE --target COLUMN \\\n      --holdout 0.3 --deadline 30d --invited": (
            "Make an assignment, and then publish it."
        ),
        "project invite NUMBER --names ROSTER": "Get a link for each student.",
        "project grades NUMBER --names ROSTER": "Score the entries after the deadline.",
    },
    "To take part in a class": {
        'account join "LINK"': "Sign in, and then submit as above. Or open the link in a browser."
    },
    "To earn fees, as an operator": {
        "operator init --network URL --domain NAME \\\n      --stake AMOUNT": ("Register, and configure the services."),
        "operator set-gateway FOLDER URL": "Tell other operators where you are.",
        "operator doctor FOLDER": "Check the running services.",
    },
}


class FirstStepsGroup(SectionedGroup):
    """A command group whose --help has its commands, its share of the first steps, and then its options.

    The top level shows all steps.
    """

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        self.format_commands(ctx, formatter)
        self._format_first_steps(ctx, formatter)
        if ctx.parent is None:
            with formatter.section("The manual"):
                formatter.write_text("docs/README.md")
        click.Command.format_options(self, ctx, formatter)  # a group's own method would list the commands again

    def _format_first_steps(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        prefix = f"{self.name} " if ctx.parent else ""
        for title, steps in FIRST_STEPS.items():
            if own := {step.removeprefix(prefix): text for step, text in steps.items() if step.startswith(prefix)}:
                with formatter.section(title):
                    width = max(len(step) for step in own if "\n" not in step)
                    formatter.write_dl(list(own.items()), col_max=width)
