"""Converts a contributor's model file, and prints its score on the training rows before anything is signed."""

import warnings
from dataclasses import dataclass
from functools import wraps
from pathlib import Path
from typing import Any, cast

import click

from zarathustra.cli.accepting import accept_options
from zarathustra.cli.context import FILE, FILE_OR_FOLDER, F, Steps
from zarathustra.cli.contributor.notices import print_notice
from zarathustra.core.findings import Accepted
from zarathustra.core.types import ProjectId
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.submissions.converting import CheckedModel, convert_and_check
from zarathustra.sdk.submissions.retrying import Notice


@dataclass(frozen=True)
class ModelFile:
    path: Path
    accepted: Accepted
    fitted_on: Path | None = None
    part: str | None = None


def model_argument(command: F) -> F:
    """Add the argument ENTRY and its options. The command receives them as `parameters`, a `ModelFile`."""

    @click.argument("parameters", metavar="ENTRY", type=FILE_OR_FOLDER)
    @click.option("--fitted-on", type=FILE, help="The table that you passed to `fit`, to check it for edited columns.")
    @click.option("--part", metavar="KEY", help="The weights to take from a checkpoint with several, such as `ema`.")
    @accept_options
    @wraps(command)
    def with_model(
        *args: Any, parameters: Path, fitted_on: Path | None, part: str | None, accepted: Accepted, **options: Any
    ) -> Any:
        return command(*args, parameters=ModelFile(parameters, accepted, fitted_on, part), **options)

    return cast(F, with_model)


min_reward_option = click.option(
    "--min-reward",
    metavar="AMOUNT",
    help="Your entry's price in a continuous project, such as '0.2 ETH'. A smaller reward is a miss, which keeps the "
    "entry secret. By default, half of its worth in a dry run. It is required if the pool cannot pay that, or if a dry "
    "run with a Python evaluator is impossible or earns very little. At a terminal, you are then asked for it.",
)


async def prepare_model(reader: Reader, project_id: int, file: ModelFile, steps: Steps) -> CheckedModel:
    """Convert a model and print its scores. The caller decides on its findings."""
    with warnings.catch_warnings(record=True) as caught:
        model = await convert_and_check(
            reader, ProjectId(project_id), file.path, fitted_on=file.fitted_on, part=file.part
        )
    for one in caught:
        print_notice(steps, Notice("warning", str(one.message), is_warning=True))
    if (check := model.check) is None:
        return model
    scores = {"model": check.score, "baseline": check.baseline_score, "constant": check.constant_score}
    print_notice(steps, Notice("score", check.describe(), facts={"training_scores": scores}))
    return model
