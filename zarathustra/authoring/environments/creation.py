"""Prepares an environment and a Stable-Baselines3 model for the ordinary creation of a continuous project."""

import warnings
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Final

from torch import nn

from zarathustra.authoring.continuous.creation import create_project
from zarathustra.authoring.continuous.drafts import ContinuousDraft, ContinuousOptions
from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.continuous.packing.installed import importing_beside
from zarathustra.authoring.continuous.torch_model import apply_call
from zarathustra.authoring.environments.algorithms import describe_model, validate_model
from zarathustra.authoring.environments.checks import check_environment, score_original
from zarathustra.authoring.environments.episodes import Episodes
from zarathustra.authoring.environments.evaluator import PATH, write_test
from zarathustra.authoring.environments.factory import build_environment
from zarathustra.authoring.environments.independence import FIXED_EPISODES
from zarathustra.authoring.environments.own_score import describe_score
from zarathustra.converters.modules import ConvertedModule
from zarathustra.converters.modules.policies import Policy
from zarathustra.converters.modules.vec_envs import check_statistics, check_wrappers, validate_wrappers
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Refusal, Rule, has_error, stop_at_error
from zarathustra.core.reasons import Reason
from zarathustra.files.sb3 import is_sb3_model
from zarathustra.formats.architecture import parse_architecture
from zarathustra.sdk.network.client import OpenReader, open_reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.folder import require_empty

METRIC: Final = "return"


@dataclass(frozen=True)
class EnvironmentTask:
    """The owner's `env`, which is an id or a function, and how to play it."""

    env: Any
    episodes: Episodes


async def create_from_model(
    folder: Path,
    model: Any,
    example: object,
    test: Path | EnvironmentTask,
    options: ContinuousOptions,
    network: Network | None,
    connect: OpenReader = open_reader,
) -> ContinuousDraft:
    """Like `create_project`, but the model may be from Stable-Baselines3, and the test may be an environment."""
    require_empty(folder)
    module = model
    if is_sb3_model(model):
        module = Policy(model)
        validate_wrappers(model)
        if options.after is None:  # a successor gets the champion's statistics
            options = replace(options, findings=check_statistics(model))
            stop_at_error(options.findings, options.accepted)
        options = replace(options, source=describe_model(model, options.call))
    before = {name: tensor.clone() for name, tensor in module.state_dict().items()} if module is not model else {}
    try:
        if isinstance(test, Path):
            if module is not model:  # only the owner knows whether its evaluator repeats what a wrapper does
                options = replace(options, findings=[*options.findings, *check_wrappers(model)])
            draft = await create_project(folder, module, example, test, options, network, connect)
        else:
            with _showing_warnings_once():
                draft = await _create_for_environment(folder, model, module, example, test, options, network, connect)
    except BaseException:
        if before:  # a successor has loaded weights that do not match the model's statistics
            module.load_state_dict(before)
        raise
    if before and options.after is not None:
        module.write_statistics(model)
    return draft


@contextmanager
def _showing_warnings_once() -> Iterator[None]:
    """Python forgets which warnings it has shown whenever a round restores the filters, and Gymnasium has many."""
    show, shown = warnings.showwarning, set()

    def show_once(message: Warning | str, *arguments: Any, **keywords: Any) -> None:
        if str(message) not in shown:
            shown.add(str(message))
            show(message, *arguments, **keywords)

    warnings.showwarning = show_once
    try:
        yield
    finally:
        warnings.showwarning = show


async def _create_for_environment(
    folder: Path,
    model: Any,
    module: Any,
    example: object,
    task: EnvironmentTask,
    options: ContinuousOptions,
    network: Network | None,
    connect: OpenReader,
) -> ContinuousDraft:
    _validate_arguments(module, task, options)
    options.progress("trying the environment")
    packages = () if options.packages is None else options.packages
    make, own_returns = partial(build_environment, task.env), list[float]()
    with importing_beside(PATH), closing(make()) as made:
        if is_sb3_model(model):
            validate_model(model, made, sample=task.episodes.sample)
        test = write_test(task.env, made, task.episodes, apply_call(module, options.call), example, packages)
        options.progress("checking that episodes are independent")
        findings = check_environment(test, make)
        if options.after is None and not has_error(findings):  # a successor's baseline is the champion
            options.progress("scoring the model in your own environment")
            own_returns, about_model = score_original(model, test, make, task.episodes)
            findings += about_model

    def fit_evaluator(_traced: OwnFile, converted: ConvertedModule) -> OwnFile:
        nonlocal test
        test = test.fit_budget(parse_architecture(converted.architecture))
        return test.file

    options = replace(
        options,
        findings=[*options.findings, *findings, *test.findings],
        adapter=test.agent.adapter,
        fit_evaluator=fit_evaluator,
        metric=options.metric or (METRIC if options.after is None else None),
        higher_is_better=True,
        sample_name="episodes",
        packages=packages,
        longest_round_seconds=test.longest_round_seconds,
    )
    try:
        draft = await create_project(folder, module, example, test.file, options, network, connect)
    except Refusal as refusal:
        # The remedy for a fixed test is about an evaluator, which the owner has not written.
        reworded = [FIXED_EPISODES if finding.rule is Rule.FIXED_TEST else finding for finding in refusal.findings]
        raise Refusal(reworded, refusal.warnings) from refusal.__cause__
    notes = dict(test.notes)
    if own_returns:
        notes["your score"] = describe_score(own_returns, draft.operator_score)
    notes |= draft.notes
    del notes["limits"]  # the owner of an environment does not call the model
    return replace(draft, notes=notes)


def _validate_arguments(module: Any, task: EnvironmentTask, options: ContinuousOptions) -> None:
    is_bare_policy = hasattr(type(module), "obs_to_tensor")
    rules = (
        (find_spec("gymnasium") is None, "`env` needs Gymnasium: pip install gymnasium"),
        (
            not isinstance(module, nn.Module),
            f"pass a Stable-Baselines3 model or a torch.nn.Module, not a {type(module).__name__}",
        ),
        (
            is_bare_policy and options.call is None,
            "pass the Stable-Baselines3 model instead of its `policy`, which lacks the statistics of VecNormalize",
        ),
        (not isinstance(task.episodes, Episodes), "`episodes` takes settings, such as `zarathustra.Episodes(count=8)`"),
        (
            options.goal is None and options.after is None,
            "`env` needs a `goal`: the mean return that earns the whole reward",
        ),
        (options.higher_is_better is False, "with `env`, a higher return is always better: negate the rewards"),
        (options.data is not None, "`env` takes no `data`: put the files into your package, and name it in `packages`"),
    )
    for is_broken, why in rules:
        if is_broken:
            raise Invalid(Reason.BAD_ARGUMENT, why)
