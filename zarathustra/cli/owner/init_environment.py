"""The options of `zarathustra project init --env`, which tests a policy in a Gymnasium environment."""

import sys
from collections.abc import Callable, Mapping
from importlib import import_module
from pathlib import Path
from typing import Any, Final

import click

from zarathustra.cli.context import FILE
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

# Each of these needs --env.
ENVIRONMENT_OPTIONS: Final = ("episodes", "max_steps", "samples_actions", "vec_normalize", "differs_from_training")


def environment_options(command: Callable[..., None]) -> Callable[..., None]:
    options = (
        click.option(
            "--env",
            metavar="ID|FILE:FUNCTION",
            help="With --module, instead of --evaluator: a Gymnasium environment, such as CartPole-v1, lab:Battery-v0 "
            "or envs.py:make_env. The metric is the mean return.",
        ),
        click.option(
            "--vec-normalize",
            type=FILE,
            help="With --env: the file of VecNormalize.save, if your Stable-Baselines3 model was trained with it.",
        ),
        click.option(
            "--episodes",
            type=click.IntRange(1),
            metavar="COUNT",
            help="With --env: the episodes in a round. By default up to 128, fewer in a slow environment.",
        ),
        click.option(
            "--max-steps",
            type=click.IntRange(1),
            metavar="COUNT",
            help="With --env: the step at which an episode is truncated. By default the environment's own limit.",
        ),
        click.option(
            "--sample-actions",
            "samples_actions",
            is_flag=True,
            help="With --env: sample the actions. By default, the policy takes its best one.",
        ),
        click.option(
            "--differs-from-training",
            is_flag=True,
            help="With --env: accept a saved model that does far worse than it did in training.",
        ),
    )
    for option in reversed(options):
        command = option(command)
    return command


def is_saved_model(given: Mapping[str, Any]) -> bool:
    """Return whether --module names a file of Stable-Baselines3 instead of a class."""
    return str(given.get("module")).endswith(".zip")


def find_environment(name: str) -> Any:
    """Return an id as it is, or the function of `FILE:FUNCTION`. The owner's modules become importable."""
    stem, separator, function = name.partition(".py:")
    sys.path.append(str(Path.cwd()))
    if not separator:
        return name
    path = Path(f"{stem}.py").resolve()
    if not path.is_file():
        raise Invalid(Reason.BAD_SETTING, f"--env names the file {stem}.py, which does not exist")
    root = next(folder for folder in path.parents if not (folder / "__init__.py").exists())
    sys.path.insert(0, str(root))
    try:
        module = import_module(".".join(path.relative_to(root).with_suffix("").parts).removesuffix(".__init__"))
        return getattr(module, function)
    except Exception as error:  # the owner's code may raise anything
        raise Invalid(Reason.BAD_SETTING, f"--env {name}: {type(error).__name__}: {error}") from error
