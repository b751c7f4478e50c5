"""The options of `zarathustra project init --module`, which makes a project from a torch module and its evaluator."""

import asyncio
import sys
from collections.abc import Callable, Mapping
from contextlib import redirect_stdout
from pathlib import Path
from typing import Any, Final

import click

from zarathustra.cli.context import FILE, PathType
from zarathustra.cli.output import show_progress, showing_progress
from zarathustra.sdk.continuous.drafts import DURATION, REWARD, ContinuousDraft, ContinuousOptions
from zarathustra.sdk.network.config import Network

MODULE_OPTIONS: Final = ("module", "evaluator", "weights", "goal", "higher_is_better", "best", "reward", "duration")
SHARED_OPTIONS: Final = ("metric", "licence", "after")


def module_options(command: Callable[..., None]) -> Callable[..., None]:
    options = (
        click.option(
            "--module",
            metavar="FILE:CLASS",
            is_eager=True,  # it decides which values --metric can have
            help="Your PyTorch model, such as model.py:Net or 'model.py:Net(width=64)'. The file will be published.",
        ),
        click.option(
            "--evaluator",
            type=FILE,
            help="With --module: a Python file that defines evaluate(model, rng), generate(rng, n), or both.",
        ),
        click.option(
            "--weights",
            type=PathType(exists=True, path_type=Path),
            help="With --module: the trained checkpoint to beat. An untrained model gives rewards away.",
        ),
        click.option(
            "--goal",
            type=float,
            metavar="VALUE",
            help="With --module: the value that earns the whole reward. Every halving of the error on the way earns "
            "about the same. Without it, the project gets the linear pay and the clips of release 0.7.0.",
        ),
        click.option(
            "--higher-is-better/--lower-is-better",
            default=None,
            help="With --module: whether evaluate returns scores or losses. By default, lower is better.",
        ),
        click.option(
            "--best",
            type=float,
            metavar="VALUE",
            help="With --module: the value of a perfect model, such as 0 for an error or 1 for an accuracy.",
        ),
        click.option(
            "--reward",
            metavar="AMOUNT",
            help=f"With --module: what the whole way from your model to --goal earns. By default {REWARD}.",
        ),
        click.option(
            "--duration",
            metavar="PERIOD",
            help=f"With --module: how long the project takes submissions. By default {DURATION}.",
        ),
    )
    for option in reversed(options):
        command = option(command)
    return command


def init_from_module(folder: Path, given: Mapping[str, Any], network: Network | None) -> ContinuousDraft:
    """Build the module that the options name, and write its project."""
    with showing_progress("building the module"), redirect_stdout(sys.stderr):  # the owner's code may print
        from zarathustra.sdk.continuous.creation import create_project  # needs torch
        from zarathustra.sdk.continuous.model_source import build_module

        settings = dict(given)
        module, source = build_module(settings.pop("module"), settings.pop("weights", None))
        evaluator = settings.pop("evaluator")
        options = ContinuousOptions(**settings, source=source, progress=show_progress)
        return asyncio.run(create_project(folder, module, None, evaluator, options, network))
