"""Tries the owner's module on an environment's observations, and writes the code between the two."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass
from functools import cached_property
from math import prod
from typing import Any, Final

import numpy as np
from torch import nn

from zarathustra.authoring.continuous.own_code import choose_types
from zarathustra.authoring.continuous.torch_model import TorchModel, apply_call, list_arrays
from zarathustra.authoring.environments import adapter, masks
from zarathustra.converters.loading import summarize
from zarathustra.converters.modules.policies import Policy
from zarathustra.converters.modules.state import list_trainable, perturb
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.nodes import MAX_INPUTS
from zarathustra.scoring.owner_code.arrays import Array

ROWS: Final = 5
ROUNDING: Final = 1e-5
SAMPLES_ITSELF: Final = (
    "the module returns other outputs each time, but operators need a function of the observations. Pass a `call=` "
    "that returns its logits or mean actions. To sample from those, also pass `episodes=Episodes(sample=True)`"
)
AMBIGUOUS_OUTPUTS: Final = (
    "several outputs of the module have the shape of its actions. Select one with `call` (--call), as in "
    "`call=lambda agent, x: agent(x)[0]`"
)
FUNCTIONS: Final = '''\
def stack_observations(observations):
    return {batch}


def read_mask(env):
    return {mask}


def choose_actions(model, observations, masks, states, space, rng):
    """Return each episode's action and next state. An episode starts with the state None."""
    batch, count = stack_observations(observations), len(observations)
    {choice}
    return actions, states'''


@dataclass(frozen=True)
class Agent:
    """The owner's module as a policy, and the evaluator's functions that call it.

    `adapter` is the function through which the evaluator calls a module with a mask or a state.
    """

    source: str
    model: TorchModel
    adapter: Callable[..., Any] | None
    action_space: Any
    has_masks: bool
    is_recurrent: bool

    @cached_property
    def _functions(self) -> dict[str, Any]:
        names: dict[str, Any] = {"np": np}
        exec(self.source, names)  # noqa: S102  (our own code, exactly as it is published)
        return names

    @property
    def masked_space(self) -> Any:
        """The action space if masks apply to it, and otherwise None."""
        return self.action_space if self.has_masks else None

    def stack_observations(self, observations: Sequence[Any]) -> Any:
        return self._functions["stack_observations"](observations)

    def act(self, observation: Any, mask: Array | None, state: Any, rng: np.random.Generator) -> tuple[Any, Any]:
        """Return the action that the evaluator takes for the model, and the next state."""
        choose = self._functions["choose_actions"]
        actions, states = choose(self.model, [observation], [mask], [state], self.action_space, rng)
        return actions[0], states[0]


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


def write_agent(env: Any, module: nn.Module, example: object, *, sample: bool) -> Agent:
    """Return the code that turns observations into actions. Raises Invalid if the module does not fit the spaces."""
    from gymnasium import spaces

    space = env.action_space
    # The library's other algorithms ignore masks, and have learned to avoid illegal actions.
    has_masks = masks.has_masks(env) and (not isinstance(module, Policy) or module.is_maskable)
    takes_noise = sample and isinstance(space, spaces.Box)
    trial = _Trial(env, example, has_masks, takes_noise)
    parameters, function = _adapt(module, trial)
    model, outputs, state_size = _try_module(apply_call(module, None, function), trial, parameters)
    (path, output), *others = outputs.items()
    if (choice := _choose(space, output, sample=sample, has_masks=has_masks)) is None:
        raise Invalid(Reason.BAD_SHAPE, _explain_mismatch(space, output, sample=sample))
    if any(_choose(space, other, sample=sample, has_masks=has_masks) for _, other in others):
        raise Invalid(Reason.BAD_SHAPE, AMBIGUOUS_OUTPUTS)
    lines = _write_call(parameters, state_size, "".join(f"[{key!r}]" for key in path), takes_noise=takes_noise) + choice
    if isinstance(space, spaces.MultiBinary):
        library_type = "np.int64" if has_masks else "np.float32"  # as its own `predict` returns them
        lines.append(f"actions = actions.astype({library_type if isinstance(module, Policy) else 'space.dtype'})")
    has_masks = has_masks and (output.dtype.kind == "f" or bool(parameters.mask))  # or the module chooses without them
    source = FUNCTIONS.format(
        batch=write_batch(env.observation_space),
        mask=masks.READ_MASK if has_masks else "None",
        choice="\n    ".join(lines),
    )
    return Agent(source, model, function, space, has_masks, is_recurrent=state_size > 0)


def _write_call(parameters: adapter.Parameters, state_size: int, selection: str, *, takes_noise: bool) -> list[str]:
    """Return the statements that call the model, and leave its `outputs` and its new `states`."""
    arguments = ["batch"]
    if takes_noise:
        arguments.append("rng.standard_normal((count, *space.shape))")
    if parameters.mask:
        arguments.append("mask=np.array(masks)")
    if not state_size:
        return [f"outputs = model({', '.join(arguments)}){selection}"]
    return [
        f"states = np.array([np.zeros({state_size}) if state is None else state for state in states])",
        f"result = model({', '.join(arguments)}, state=states)",
        f"outputs, states = result{selection}, result[-1]",
    ]


def _choose(space: Any, output: Array, *, sample: bool, has_masks: bool) -> list[str] | None:
    """Return the statements that compute actions from outputs like this one, or None if it does not fit the space."""
    from gymnasium import spaces

    size, is_real = output.size / ROWS, output.dtype.kind == "f"
    shaped = "outputs.reshape(count, *space.shape)"
    if isinstance(space, spaces.Box):
        fits = is_real and size == prod(space.shape)
        return [f"actions = {shaped}.astype(np.float32).clip(space.low, space.high)"] if fits else None
    if not is_real:  # the module has chosen its actions itself
        return [f"actions = {shaped}.astype(np.int64)"] if size == prod(space.shape) and not sample else None
    if size != _count_scores(space):
        return None
    if isinstance(space, spaces.MultiBinary):
        lines = [f"actions = {shaped} > {'rng.logistic(size=(count, *space.shape))' if sample else 0}"]
        if has_masks:
            lines.append("may_be_off, may_be_on = np.moveaxis(np.reshape(masks, (count, *space.shape, 2)), -1, 0)")
            lines.append("actions = may_be_on & (actions | ~may_be_off)")
        return lines
    return _choose_highest(space, sample=sample, has_masks=has_masks)


def _choose_highest(space: Any, *, sample: bool, has_masks: bool) -> list[str]:
    lines = ["scores = outputs.reshape(count, -1)"]
    if sample:
        lines.append("scores = scores + rng.gumbel(size=scores.shape)  # the largest is now a sample of the softmax")
    if has_masks:
        lines.append("scores = np.where(masks, scores, -np.inf)")
    if not hasattr(space, "nvec"):
        return [*lines, "actions = space.start + scores.argmax(1)"]
    return [
        *lines,
        "best = [part.argmax(1) for part in np.split(scores, space.nvec.cumsum()[:-1], 1)]",
        "actions = space.start + np.stack(best, 1).reshape(count, *space.shape)",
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


@dataclass(frozen=True)
class _Trial:
    """Calls a module on an environment's first observations."""

    env: Any
    example: object
    has_masks: bool
    takes_noise: bool

    def sample_inputs(self, rows: int) -> tuple[Any, Array | None, Array | None]:
        """Return a batch of observations, its noise and its masks."""
        observations, legal = [], []
        for seed in range(rows):
            observations.append(deepcopy(self.env.reset(seed=seed)[0]))
            if self.has_masks:
                legal.append(masks.read_mask(self.env, self.env.action_space))
        with self.explaining_errors(is_recurrent=False):
            batch = eval(write_batch(self.env.observation_space), {"np": np, "observations": observations})  # noqa: S307
        noise = np.zeros((rows, *self.env.action_space.shape)) if self.takes_noise else None
        return batch, noise, np.array(legal) if legal else None

    def build_model(self, module: nn.Module, inputs: Sequence[Any], keywords: Mapping[str, Any]) -> TorchModel:
        model = TorchModel(module, self.example)
        return model if model.example else choose_types(model, model.bind(inputs, keywords))

    @contextmanager
    def explaining_errors(self, *, is_recurrent: bool) -> Iterator[None]:
        try:
            yield
        except Exception as error:  # the owner's code may raise anything
            why = f"the module fails on a batch of the observations {self.env.observation_space}: {summarize(error)}"
            if self.takes_noise:
                why += ". To sample continuous actions, it must take standard normal noise as a second input"
            remedy = adapter.STATE_CONTRACT if is_recurrent else "To adapt it, pass `call=`"
            raise Invalid(Reason.BAD_SHAPE, f"{why}. {remedy}") from error


def _adapt(module: nn.Module, trial: _Trial) -> tuple[adapter.Parameters, Callable[..., Any] | None]:
    """Return the evaluator's keywords for the module, and the adapter that takes them, if it needs one."""
    if isinstance(module, Policy):
        return adapter.Parameters(state="state" if module.is_recurrent else ""), None
    own = adapter.name_parameters(module, has_masks=trial.has_masks, takes_noise=trial.takes_noise)
    if not (own.mask or own.state):
        return adapter.Parameters(), None

    def run(rows: int) -> Any:
        batch, noise, mask = trial.sample_inputs(rows)
        keywords = own.select(noise=noise, mask=mask, state=None)
        with trial.explaining_errors(is_recurrent=True):
            return trial.build_model(module, [batch], keywords)(batch, **keywords)

    layout = adapter.find_state_layout(run(ROWS), run(ROWS + 1)) if own.state else None
    if own.state and layout is None and adapter.has_recurrent_layer(module):
        raise Invalid(
            Reason.BAD_SHAPE, f"the module takes `{own.state}`, but returns no state. {adapter.STATE_CONTRACT}"
        )
    keywords = adapter.Parameters(mask="mask" if own.mask else "", state="state" if layout else "")
    return keywords, adapter.build_adapter(own, layout)


def _try_module(
    module: nn.Module, trial: _Trial, parameters: adapter.Parameters
) -> tuple[TorchModel, Mapping[Any, Array], int]:
    """Return the model, its outputs and the size of its state. Raises Invalid unless it is a pure function."""
    batch, noise, mask = trial.sample_inputs(ROWS)
    inputs = [batch] if noise is None else [batch, noise]
    has_memory = adapter.has_recurrent_layer(module) or bool(parameters.state)
    with trial.explaining_errors(is_recurrent=has_memory):
        keywords = parameters.select(noise=None, mask=mask, state=None)
        model = trial.build_model(module, inputs, keywords)
        result, again = model(*inputs, **keywords), model(*inputs, **keywords)
        state = np.zeros_like(result[-1]) if parameters.state else None
    if not _are_close(result, again, tolerance=0):
        keeps_state = f"the module keeps state between calls. {adapter.STATE_CONTRACT}"
        raise Invalid(Reason.BAD_ARGUMENT, keeps_state if has_memory and state is None else SAMPLES_ITSELF)
    if state is not None and not _starts_from_zeros(model, inputs, keywords, state):
        raise Invalid(Reason.BAD_ARGUMENT, f"the module does not start from a state of zeros. {adapter.STATE_CONTRACT}")
    if not (outputs := list_arrays(result if state is None else result[:-1])):
        why = f"the module returns a {type(result).__name__}. Pass a `call=` that returns its logits or mean actions"
        raise Invalid(Reason.BAD_SHAPE, why)
    return model, outputs, 0 if state is None else state.shape[1]


def _starts_from_zeros(model: TorchModel, inputs: Sequence[Any], keywords: Mapping[str, Any], zeros: Array) -> bool:
    """Compare a first step with one from a state of zeros. Other weights show a learned start that is still zero."""
    changed = TorchModel(perturb(model.module, list_trainable(model.module), 0.1), model.example)
    first, from_zeros = changed(*inputs, **keywords), changed(*inputs, **{**keywords, "state": zeros})
    return _are_close(first, from_zeros, tolerance=ROUNDING)


def _are_close(first: Any, second: Any, *, tolerance: float) -> bool:
    pairs = zip(list_arrays(first).values(), list_arrays(second).values(), strict=True)
    return all(np.allclose(left, right, tolerance, tolerance, equal_nan=True) for left, right in pairs)
