"""Gives the owner's torch module the one signature of a policy: from observation, mask and state to action and state.

The evaluator keeps a state as one row of numbers for each episode, whatever tensors the module has in it.
"""

import inspect
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from math import prod
from typing import Any, Final

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.authoring.continuous.torch_model import Keys, list_arrays, map_arrays
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

STATE_CONTRACT: Final = (
    "A recurrent module takes its `state` as an argument, for which None means zeros, and returns the new state as "
    "the last item of a tuple: floats, with a row for each observation. To adapt it, pass "
    "`call=lambda agent, x, state: …`"
)


@dataclass(frozen=True)
class Parameters:
    """The names under which a module takes its inputs after the observation, or "" for one that it does not get."""

    noise: str = ""
    mask: str = ""
    state: str = ""

    def select(self, *, noise: Any, mask: Any, state: Any) -> dict[str, Any]:
        """Return the keyword arguments of a call."""
        pairs = ((self.noise, noise), (self.mask, mask), (self.state, state))
        return {name: value for name, value in pairs if name}


def name_parameters(module: nn.Module, *, has_masks: bool, takes_noise: bool) -> Parameters:
    """Assign the parameters that follow the observation. With a recurrent layer, the state may have any name."""
    parameters = list(inspect.signature(module.forward).parameters.values())[1:]
    # One with another default than None is a setting, such as `deterministic=False`.
    names = [
        parameter.name
        for parameter in parameters
        if parameter.kind in (parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY)
        and (parameter.default is None or parameter.default is parameter.empty)
    ]
    mask = next((name for name in names if "mask" in name), "")
    others = [name for name in names if name not in (mask, "state")]
    noise = ""
    if takes_noise:
        noise = others.pop(0) if others and "noise" not in others else "noise"
    state = "state" if "state" in names else ""
    if not state and has_recurrent_layer(module):
        state = next((name for name in others if name != noise), "")
    return Parameters(noise, mask if has_masks else "", state)


def has_recurrent_layer(module: nn.Module) -> bool:
    return any(isinstance(layer, nn.RNNBase | nn.RNNCellBase) for layer in module.modules())


@dataclass(frozen=True)
class StateLayout:
    """A state that a module has returned, and the axis that counts the observations in each of its arrays."""

    example: Any
    axes: Mapping[Keys, int]

    def flatten(self, state: Any) -> Tensor:
        parts = (part.movedim(self.axes[path], 0) for path, part in list_arrays(state).items())
        return torch.cat([part.reshape(len(part), -1) for part in parts], 1)

    def restore(self, rows: Tensor) -> Any:
        shapes = {
            path: np.moveaxis(part, self.axes[path], 0).shape[1:] for path, part in list_arrays(self.example).items()
        }
        columns = dict(zip(shapes, torch.split(rows, [prod(shape) for shape in shapes.values()], 1), strict=True))

        def restore_part(path: Keys, _: Any) -> Tensor:
            return columns[path].reshape(-1, *shapes[path]).movedim(0, self.axes[path]).contiguous()

        return map_arrays(self.example, restore_part)


def find_state_layout(result: Any, larger_result: Any) -> StateLayout | None:
    """Compare a module's results for two batches of different sizes. Return None if it returns no state."""
    if not isinstance(result, tuple) or len(result) < 2 or not (parts := list_arrays(result[-1])):
        return None
    axes = {}
    for (path, part), larger in zip(parts.items(), list_arrays(larger_result[-1]).values(), strict=True):
        grown = np.flatnonzero(np.not_equal(part.shape, larger.shape))
        if len(grown) != 1 or part.dtype.kind != "f":
            why = f"the module's state has {part.dtype} of the shape {list(part.shape)}"
            raise Invalid(Reason.BAD_SHAPE, f"{why}. {STATE_CONTRACT}")
        axes[path] = int(grown[0])
    return StateLayout(result[-1], axes)


def build_adapter(parameters: Parameters, layout: StateLayout | None) -> Callable[..., Any]:
    """Return a function for `replace_forward` that takes the evaluator's inputs. A state comes last in its result."""

    def act(
        module: nn.Module,
        observation: Any,
        noise: Tensor | None = None,
        mask: Tensor | None = None,
        state: Tensor | None = None,
    ) -> Any:
        own_state = layout.restore(state) if layout and state is not None else None
        result = module(observation, **parameters.select(noise=noise, mask=mask, state=own_state))
        if layout is None:
            return _clear_illegal(result, mask)
        return *_clear_illegal(result[:-1], mask), layout.flatten(result[-1])

    return act


def _clear_illegal(outputs: Any, mask: Tensor | None) -> Any:
    """Replace the logits of illegal choices, which the evaluator ignores. Operators would refuse the usual -inf."""

    def clear(_: Keys, output: Tensor) -> Tensor:
        if mask is None or output.shape != mask.shape or not output.is_floating_point():
            return output
        return torch.where(mask.bool(), output, 0)

    return map_arrays(outputs, clear)
