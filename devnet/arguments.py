"""The command line of `zarathustra devnet`."""

import argparse
from pathlib import Path

from devnet.chaos.run import MIN_SECONDS
from devnet.parts.chains import CHAINS, DEFAULT_CHAIN
from devnet.paths import RUNS
from devnet.resume import SITES

COMMANDS = {
    "demo": "Take the example projects from publication to payment, and stop.",
    "up": "Start or resume a network, and keep it running until Ctrl-C.",
    "fund": "Send test ETH to ADDRESS on a running network.",
    "chaos": "Inject failures into each component in turn, under load.",
}


def build_parser() -> argparse.ArgumentParser:
    """Build one parser for all commands, so that options can stand before or after the command."""
    commands = "\n".join(f"  {name:<7}{summary}" for name, summary in COMMANDS.items())
    parser = argparse.ArgumentParser(
        prog="zarathustra devnet",
        usage="%(prog)s COMMAND [ADDRESS] [OPTIONS]",
        description=f"Run a local test network with play money.\n\nCommands:\n{commands}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
        add_help=False,
    )
    parser.add_argument("command", choices=COMMANDS, help=argparse.SUPPRESS)
    parser.add_argument("address", nargs="?", help=argparse.SUPPRESS)

    add = parser.add_argument_group("Options").add_argument
    add("--directory", type=Path, help=f"The run's folder, which `up` resumes. By default, a new one in {RUNS}.")
    add("--chain", choices=CHAINS, help=f"The Ethereum node to run. By default {DEFAULT_CHAIN}.")
    add("--monitoring", action="store_true", help="With demo or up, also start Prometheus, which must be installed.")
    add("-h", "--help", action="help", help="Show this message and exit.")

    add = parser.add_argument_group("Options of up").add_argument
    add("--separate-evaluators", action="store_true", help="Give each operator its own evaluator service.")
    add("--add-market", action="store_true", help="Give a network of an earlier release this release's market.")
    add(
        "--base",
        dest="bases",
        action="append",
        default=[],
        metavar="NAME",
        help="Offer this base model for language-model projects: a Hugging Face name or a folder. Can be repeated.",
    )
    add("--max-tflop", type=int, metavar="N", help="The most work to score an adapter on a base.")
    add("--sites", type=int, choices=(1, 2, 3), help=f"The number of brokers, stores and gateways. By default {SITES}.")

    add = parser.add_argument_group("Options of chaos").add_argument
    for flag, default, text in (
        ("--operators", 3, "The number of operators, of which the first has replicas."),
        ("--contributors", 8, "The number of contributors, each with one submission at a time."),
        ("--rate", 1.0, "The maximum number of submissions per second."),
        ("--seconds", 180.0, f"The duration, which must be at least {MIN_SECONDS:g}."),
    ):
        add(flag, type=type(default), default=default, metavar="N", help=f"{text} By default {default:g}.")
    return parser
