"""Probes: recorded calls that tell whether a contributor's class computes what the owner's does.

A project's graph may include the owner's `call` or loss, which contributors do not run, so their module cannot be
compared with it. Nor do contributors know the range of its inputs. Creation therefore watches how the module is called,
repeats those calls with seeded inputs and weights, and records some outputs. A probe holds only the shapes and ranges
of its inputs, and no data.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from math import prod
from typing import Any, Final, TypedDict, cast

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.converters.graph.builder import Array
from zarathustra.converters.modules.calls import call_module
from zarathustra.converters.modules.seeding import copy_with_seeded_weights, sample_uniform
from zarathustra.converters.modules.state import copy_for_evaluation, get_float_type, perturb
from zarathustra.converters.modules.verification import JITTER
from zarathustra.converters.torch_utils import copy_module
from zarathustra.files.arrays import to_real_array
from zarathustra.formats.module_state import StateTensor

MAX_PROBES: Final = 8
MAX_ELEMENTS: Final = 2**24  # of a probe's inputs, so that an owner cannot make us allocate any amount
SAMPLED_VALUES: Final = 32  # of each output
TOLERANCE: Final = 2e-4  # relative to an output's largest value
WIDER: Final = 10  # times the example's range, so that a probe also reaches limits such as those of `clamp`
FORWARD: Final = "__call__"


class Call(TypedDict):
    """A call to a module or one of its layers, as JSON."""

    layer: str  # its path in the module; "" for the module itself
    method: str
    arguments: Any  # the positional and keyword arguments, with each tensor replaced by its type, shape and range


class Output(TypedDict):
    """A sample of an output tensor, and the largest deviation from it that rounding can explain."""

    values: list[float]
    tolerance: float


class Probe(Call):
    """A call with the outputs that the owner's class gave, by their path in the result."""

    outputs: dict[str, Output]


def observe_calls(caller: nn.Module, batch: Sequence[Tensor]) -> list[Call]:
    """Describe the outermost calls that a view of a module makes to that module or its layers."""
    copy, running, calls = copy_for_evaluation(caller), list[str](), dict[str, Call]()

    def enter(path: str, _layer: nn.Module, args: Any, kwargs: Any) -> None:
        if not running and path not in calls:
            with suppress(TypeError):
                calls[path] = describe_call(path, FORWARD, args, kwargs)
        running.append(path)

    def leave(*_: Any) -> None:
        running.pop()

    for path, layer in copy.named_modules():
        layer.register_forward_pre_hook(partial(enter, path), with_kwargs=True, prepend=True)
        layer.register_forward_hook(leave)
    call_module(copy, batch)
    return list(calls.values())


def describe_call(layer: str, method: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Call:
    return {"layer": layer, "method": method, "arguments": _describe((args, kwargs))}


def record_probes(module: nn.Module, weights: Sequence[StateTensor], calls: Sequence[Call]) -> str:
    """Return the calls with their outputs and tolerances as JSON, without those that fail on seeded inputs."""
    seeded, probes = copy_with_seeded_weights(module, weights), list[Probe]()
    jittered = perturb(seeded, [weight.name for weight in weights], JITTER)
    wider_calls: list[Call] = [wider for call in calls if (wider := _widen(call)) != call]
    for call in [*calls, *wider_calls][:MAX_PROBES]:
        with suppress(Exception):  # the owner's code may raise anything
            outputs, nearby = dict[str, Output](), _run(jittered, call)
            for name, values in _run(seeded, call).items():
                tolerance = TOLERANCE * np.abs(values).max() + np.abs(values - nearby[name]).max()
                outputs[name] = {"values": values.tolist(), "tolerance": float(tolerance)}
            probes.append(Probe(**call, outputs=outputs))
    return json.dumps(probes, separators=(",", ":"))


def fails_probes(module: nn.Module, weights: Sequence[StateTensor], probes: Sequence[object]) -> bool:
    """Return whether a module with the project's fixed state returns other outputs. Calls that fail are skipped."""
    for probe in cast("Sequence[Probe]", probes[:MAX_PROBES]):
        with suppress(Exception):  # the probe is untrusted, and the module may raise anything
            found = _run(copy_with_seeded_weights(module, weights), probe)
            for name in found.keys() & probe["outputs"].keys():  # a library's versions differ in optional outputs
                wanted = probe["outputs"][name]
                if np.abs(found[name] - wanted["values"]).max() > wanted["tolerance"]:
                    return True
    return False


def _describe(value: Any) -> Any:
    """Return an argument as JSON. Raises TypeError for objects other than tensors, containers and constants."""
    if isinstance(value, Tensor) and value.numel():
        values = np.nan_to_num(to_real_array(value).astype(float), posinf=0, neginf=0)
        bounds = {"low": values.min(), "high": values.max()}
        return {"dtype": str(value.dtype).removeprefix("torch."), "shape": list(value.shape), **bounds}
    if isinstance(value, Mapping) and all(isinstance(key, str) for key in value):
        return {"items": {key: _describe(item) for key, item in value.items()}}
    if isinstance(value, tuple | list):
        return [_describe(item) for item in value]
    if value is None or isinstance(value, int | float | str):
        return value
    raise TypeError(f"a probe cannot hold a {type(value).__name__}")


def _widen(described: Any) -> Any:
    """Return a described call or argument whose floats have a wider range."""
    match described:
        case {"dtype": str(name), "low": low, "high": high} if "float" in name:
            return {**described, "low": WIDER * low, "high": WIDER * high}
        case dict():
            return {key: _widen(item) for key, item in described.items()}
        case list():
            return [_widen(item) for item in described]
    return described


def _build(described: Any, floats: torch.dtype, sizes: list[int]) -> Any:
    """Return an argument with seeded tensors, and append their sizes to those of the earlier ones."""
    match described:
        case {"dtype": name, "shape": shape, "low": low, "high": high}:
            sizes.append(prod(map(int, shape)))
            if sum(sizes) > MAX_ELEMENTS:
                raise ValueError("the probe's inputs are too large")
            dtype, seed = getattr(torch, name), len(sizes)
            if dtype.is_floating_point or dtype.is_complex:
                return sample_uniform(seed, shape, low, high).to(dtype if dtype.is_complex else floats)
            # Attention kernels disagree on a token that sees no other, so a mask gets no random zeros.
            return sample_uniform(seed, shape, high if high == 1 else low, high).round().to(dtype)
        case {"items": items}:
            return {key: _build(item, floats, sizes) for key, item in items.items()}
        case list():
            return tuple(_build(item, floats, sizes) for item in described)
    return described


def _run(module: nn.Module, call: Call) -> dict[str, Array]:
    """Make a call on a copy of the module, and return a sample of each output."""
    args, kwargs = _build(call["arguments"], get_float_type(module), [])
    takes_only_tensors = args and not kwargs and all(isinstance(argument, Tensor) for argument in args)
    if call["method"] != FORWARD and not takes_only_tensors:  # or an owner could call `save_pretrained` on any path
        raise ValueError("a probe may pass only tensors to a method")
    with torch.random.fork_rng(devices=[]), torch.set_grad_enabled(True):
        torch.default_generator.manual_seed(0)
        layer = copy_module(module).get_submodule(call["layer"])
        return dict(_sample_outputs(getattr(layer, call["method"])(*args, **kwargs), ""))


def _sample_outputs(result: Any, path: str) -> Iterator[tuple[str, Array]]:
    if isinstance(result, Tensor) and result.numel():
        values = to_real_array(result).ravel()
        positions = sample_uniform(0, [SAMPLED_VALUES], 0, len(values)).long().numpy()
        yield path, np.nan_to_num(values[positions].astype(float), posinf=0, neginf=0)
    elif isinstance(result, Mapping | tuple | list):
        for key, item in result.items() if isinstance(result, Mapping) else enumerate(result):
            yield from _sample_outputs(item, f"{path}/{key}")
