"""Tries the owner's module on an environment's observations, and writes the code between the two."""

from collections.abc import Mapping
from copy import deepcopy
from math import prod
from typing import Any, Final

import numpy as np
from torch import nn

from zarathustra.authoring.continuous.own_code import choose_types
from zarathustra.authoring.continuous.torch_model import TorchModel, list_arrays
from zarathustra.converters.loading import summarize
from zarathustra.converters.modules.policies import RECURRENT, Policy
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.nodes import MAX_INPUTS
from zarathustra.scoring.owner_code.arrays import Array

ROWS: Final = 5
SAMPLES_ITSELF: Final = (
    "the module returns other outputs each time, but operators need a function of the observations. Pass a `call=` "
    "that returns its logits or mean actions. To sample from those, also pass `episodes=Episodes(sample=True)`"
)
AMBIGUOUS_OUTPUTS: Final = (
    "several outputs of the module have the shape of its actions. Select one with `call` (--call), as in "
    "`call=lambda agent, x: agent(x)[0]`"
)


def validate_spaces(env: Any) -> None:
    """Raise Invalid unless an environment's observations and actions are arrays that operators can pass."""
    from gymnasium import spaces

    array_spaces = (spaces.Box, spaces.Discrete, spaces.MultiDiscrete, spaces.MultiBinary)
    if not isinstance(env.action_space, array_spaces):
        why = f"the environment's actions are a {type(env.action_space).__name__} space"
        raise Invalid(Reason.BAD_SHAPE, f"{why}, but must be Discrete, MultiDiscrete, MultiBinary or Box: wrap it")
    parts = _list_parts(env.observation_space)
    for part in parts:
        if not isinstance(part, array_spaces):
            why = f"the environment's observations include a {type(part).__name__}, which is no array of a fixed shape"
            raise Invalid(Reason.BAD_SHAPE, f"{why}. Remove it with a wrapper, such as FilterObservation")
    if len(parts) > MAX_INPUTS:
        why = f"an observation has {len(parts)} arrays, and the limit is {MAX_INPUTS}"
        raise Invalid(Reason.BAD_SHAPE, f"{why}. Join them with a wrapper, such as FlattenObservation")


def _list_parts(space: Any) -> list[Any]:
    from gymnasium import spaces

    if not isinstance(space, spaces.Dict | spaces.Tuple):
        return [space]
    children = space.spaces.values() if isinstance(space, spaces.Dict) else space.spaces
    return [part for child in children for part in _list_parts(child)]


def write_batch(space: Any, item: str = "observation") -> str:
    """Return an expression that stacks the list `observations`, with the types of a vectorized environment."""
    from gymnasium import spaces

    if isinstance(space, spaces.Dict):
        entries = (f"{key!r}: {write_batch(part, f'{item}[{key!r}]')}" for key, part in space.items())
        return "{\n" + "".join(f"        {entry},\n" for entry in entries) + "    }"
    if isinstance(space, spaces.Tuple):
        parts = (write_batch(part, f"{item}[{number}]") for number, part in enumerate(space))
        return "(\n" + "".join(f"        {part},\n" for part in parts) + "    )"
    rows = "observations" if item == "observation" else f"[{item} for observation in observations]"
    return f"np.array({rows}, {str(space.dtype)!r}).reshape{(-1, *map(int, space.shape))}".replace("(-1,)", "(-1)")


def write_choice(env: Any, module: nn.Module, example: object, *, sample: bool) -> tuple[list[str], TorchModel]:
    """Return the statements that turn `batch` into a row of actions for each episode, and the model that they call.

    Raises Invalid if the module does not map this environment's observations to its actions.
    """
    from gymnasium import spaces

    space = env.action_space
    takes_noise = sample and isinstance(space, spaces.Box)
    call = "model(batch, rng.standard_normal((count, *space.shape)))" if takes_noise else "model(batch)"
    model, outputs = _try_module(env, module, example, takes_noise=takes_noise)
    (path, output), *others = outputs.items()
    if (choice := _choose(space, output, sample=sample)) is None:
        raise Invalid(Reason.BAD_SHAPE, _explain_mismatch(space, output, sample=sample))
    if any(_choose(space, other, sample=sample) for _, other in others):
        raise Invalid(Reason.BAD_SHAPE, AMBIGUOUS_OUTPUTS)
    lines = [f"outputs = {call}{''.join(f'[{key!r}]' for key in path)}", *choice]
    if isinstance(space, spaces.MultiBinary):  # the library's own `predict` returns floats
        lines[-1] += ".astype(np.float32)" if isinstance(module, Policy) else ".astype(space.dtype)"
    return lines, model


def _choose(space: Any, output: Array, *, sample: bool) -> list[str] | None:
    """Return the statements that compute actions from outputs like this one, or None if it does not fit the space."""
    from gymnasium import spaces

    size, is_real = output.size / ROWS, output.dtype.kind == "f"
    shaped = "outputs.reshape(count, *space.shape)"
    if isinstance(space, spaces.Box):
        fits = is_real and size == prod(space.shape)
        return [f"return {shaped}.astype(np.float32).clip(space.low, space.high)"] if fits else None
    if not is_real:  # the module has chosen its actions itself
        return [f"return {shaped}.astype(np.int64)"] if size == prod(space.shape) and not sample else None
    if size != _count_scores(space):
        return None
    if isinstance(space, spaces.MultiBinary):
        return [f"return ({shaped} > {'rng.logistic(size=(count, *space.shape))' if sample else 0})"]
    lines = ["scores = outputs.reshape(count, -1)"]
    if sample:
        lines.append("scores = scores + rng.gumbel(size=scores.shape)  # the largest is now a sample of the softmax")
    if isinstance(space, spaces.Discrete):
        return [*lines, "return space.start + scores.argmax(1)"]
    return [
        *lines,
        "best = [part.argmax(1) for part in np.split(scores, space.nvec.cumsum()[:-1], 1)]",
        "return space.start + np.stack(best, 1).reshape(count, *space.shape)",
    ]


def _count_scores(space: Any) -> int:
    from gymnasium import spaces

    if isinstance(space, spaces.Discrete):
        return int(space.n)
    return int(space.nvec.sum()) if isinstance(space, spaces.MultiDiscrete) else prod(space.shape)


def _explain_mismatch(space: Any, output: Array, *, sample: bool) -> str:
    from gymnasium import spaces

    wanted = f"{_count_scores(space)} real numbers"
    if not isinstance(space, spaces.Box):
        wanted = f"{_count_scores(space)} logits" + ("" if sample else ", or the actions as integers")
    found = f"{output.dtype} of the shape {list(output.shape)} for {ROWS} observations"
    return f"the module returns {found}, but for each, the actions {space} need {wanted}. Select them with `call=`"


def _try_module(
    env: Any, module: nn.Module, example: object, *, takes_noise: bool
) -> tuple[TorchModel, Mapping[Any, Array]]:
    """Return the model and its outputs for some first observations. Raises Invalid unless it is a pure function."""
    is_recurrent = any(isinstance(layer, nn.RNNBase | nn.RNNCellBase) for layer in module.modules())
    observations = [deepcopy(env.reset(seed=seed)[0]) for seed in range(ROWS)]
    model = TorchModel(module, example)
    try:
        batch = eval(write_batch(env.observation_space), {"np": np, "observations": observations})  # noqa: S307
        inputs = [batch, np.zeros((ROWS, *env.action_space.shape))] if takes_noise else [batch]
        model = model if model.example else choose_types(model, model.bind(inputs, {}))
        result, again = model(*inputs), list_arrays(model(*inputs))
    except Exception as error:  # the owner's code may raise anything
        why = f"the module fails on a batch of the observations {env.observation_space}: {summarize(error)}"
        if takes_noise:
            why += ". To sample continuous actions, it must take standard normal noise as a second input"
        raise Invalid(Reason.BAD_SHAPE, RECURRENT if is_recurrent else f"{why}. To adapt it, pass `call=`") from error
    outputs = list_arrays(result)
    is_repeatable = all(np.array_equal(output, again[path], equal_nan=True) for path, output in outputs.items())
    has_state_input = len(model.names) > len(inputs) and not isinstance(module, Policy)
    if is_recurrent and (has_state_input or not is_repeatable):
        raise Invalid(Reason.BAD_ARGUMENT, RECURRENT)
    if not is_repeatable:
        raise Invalid(Reason.BAD_ARGUMENT, SAMPLES_ITSELF)
    if not outputs:
        why = f"the module returns a {type(result).__name__}. Pass a `call=` that returns its logits or mean actions"
        raise Invalid(Reason.BAD_SHAPE, why)
    return model, outputs
