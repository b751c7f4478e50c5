"""Checks that operators will compute what the owner's module does, on varied inputs and for any weights."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.converters.graph.builder import Array
from zarathustra.converters.modules.calls import call_module
from zarathustra.converters.modules.state import copy_for_evaluation, get_float_type, list_trainable, perturb
from zarathustra.converters.modules.trainability import find_unused_weights, format_names
from zarathustra.converters.torch_utils import copy_module
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Refusal, Rule
from zarathustra.core.reasons import Reason
from zarathustra.files.weights import encode_weights
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.parameters import parse_model
from zarathustra.scoring.float32.graph import Graph

ROWS: Final = 7  # from the example, and as many variations of them
# An output may be off by these fractions of its range over the rows and of its largest element. Since some modules
# amplify rounding errors, it may also be off by as much as JITTER in the weights changes it.
TOLERANCE: Final = 5e-4
ROUNDING: Final = 1e-5
JITTER: Final = 1e-5
UNREPEATABLE: Final = (
    "the module returns other values when it is called again, in evaluation mode. Take random numbers and any state "
    "as inputs, and return the new state as an output"
)
MIXES_ROWS: Final = (
    "the module's output for a sample depends on the rest of the batch. Look for a reduction without `dim`, a layer "
    "without `batch_first=True`, or a BatchNorm without running statistics"
)
DIFFERS: Final = (
    "operators would compute other outputs than the module{}. They use float32, and round magnitudes below 1e-12 to 0: "
    "rescale very small or very precise values. Also keep all of `forward` in torch tensors"
)
STALE: Final = (
    "operators would ignore changes to {}, because evaluation mode reads a cached or merged copy instead. Compute it "
    "in each call of `forward` (in loralib, pass `merge_weights=False`), or pass a module that has not run yet"
)


def build_test_batch(module: nn.Module, example: Sequence[Tensor]) -> list[Tensor]:
    """Return rows of the example, followed by variations that the module accepts. Zeros alone would prove nothing."""
    rows = [one[torch.arange(ROWS) % len(one)] for one in example]
    batch = [torch.cat([one, one.flip(0)]) for one in rows]
    for number, one in enumerate(rows):
        varied = [*batch[:number], torch.cat([one, _vary(one)]), *batch[number + 1 :]]
        with suppress(Invalid):
            call_module(copy_module(module), varied)
            batch = varied
    return batch


def _vary(rows: Tensor) -> Tensor:
    if not rows.is_floating_point():
        varied = torch.randint(int(rows.min()), max(int(rows.max()), 1) + 1, rows.shape).to(rows.dtype)
        is_padded_on_the_right = rows.ndim == 2 and rows.shape[1] > 1 and rows.max() == rows[:, 0].min() == 1
        if is_padded_on_the_right:  # without any key, a query would attend through a finite mask
            varied[:, 0] = 1
        return varied
    noise = torch.randn_like(rows)
    return rows * (noise / 2).exp() if rows.any() else noise


def require_independent_rows(module: nn.Module, batch: Sequence[Tensor]) -> None:
    """Raise Invalid if a sample's outputs depend on chance, on earlier calls or on other samples."""
    expected, limits = _compute_reference(module, batch)
    used = copy_module(module)
    call_module(used, batch)
    largest = np.abs(np.nan_to_num(expected, posinf=0, neginf=0)).max(axis=0)
    _require_close(_run(used, batch), expected, ROUNDING * largest, UNREPEATABLE)
    rows = [-1, 1, -2]
    found = _run(copy_module(module), [one[rows] for one in batch])
    _require_close(found, expected[rows], limits, MIXES_ROWS)


def verify(module: nn.Module, batch: Sequence[Tensor], architecture: Architecture, base: bytes) -> None:
    """Raise Invalid unless the engine agrees with the module, as it is and after a contributor has trained it."""
    expected, limits = _compute_reference(module, batch)
    found = _run_engine(architecture, encode_own_weights(module, architecture), base, batch)
    _require_close(found, expected, limits, DIFFERS.format(""))

    training = _start_training(module, batch, architecture, expected, limits)
    if unused := find_unused_weights(architecture, base, architecture.outputs):
        changed = perturb(training, unused, 0.1)
        changed.eval()
        _require_close(_run(changed, batch), expected, limits, STALE.format(format_names(unused)))

    trained = perturb(training, list(architecture.tensors), 0.1)
    found = _run_engine(architecture, encode_own_weights(trained, architecture), base, batch)
    trained.eval()
    _require_close(found, *_compute_reference(trained, batch), DIFFERS.format(" once its weights change"))


def _start_training(
    module: nn.Module, batch: Sequence[Tensor], architecture: Architecture, expected: Array, limits: Array
) -> nn.Module:
    """Return a copy in training mode. Layers undo merges and drop caches in `train()`, or in the next forward pass."""
    idle = copy_module(module)
    idle.train()
    with suppress(Invalid):
        stepped = copy_module(idle)
        with suppress(Invalid):  # in training, it may return other values
            call_module(stepped, batch)
        saved, changed = idle.state_dict(), stepped.state_dict()
        for name in architecture.tensors:  # running statistics have moved
            changed[name].copy_(saved[name])
        # A step may also advance a schedule. No checkpoint holds that, so it is no part of a submission.
        _require_close(_run(copy_for_evaluation(stepped), batch), expected, limits, UNREPEATABLE)
        return stepped
    return idle


def encode_own_weights(module: nn.Module, architecture: Architecture) -> bytes:
    """Return the weights file of the module that is being converted, whose fixed state needs no check."""
    state = module.state_dict()
    return encode_weights({name: state[name] for name in architecture.tensors}, architecture)


def differs_from_project(module: nn.Module, architecture: Architecture, weights: bytes, base: bytes) -> bool:
    """Return whether a module disagrees with the engine on random inputs. A module that rejects them does not."""
    dtypes = {"float32": get_float_type(module), "bool": torch.bool}
    # Attention kernels disagree on a mask of zeros, so integers are 0 only if the module rejects 1.
    for integer in (1, 0):
        with torch.random.fork_rng(devices=[]), suppress(Invalid):
            torch.default_generator.manual_seed(0)
            batch = [
                torch.full((ROWS, *taken.shape), integer)
                if taken.dtype == "int64"
                else torch.rand(ROWS, *taken.shape).to(dtypes[taken.dtype])
                for taken in architecture.takes
            ]
            own = copy_for_evaluation(module)
            own.register_forward_hook(_keep_tensors)
            expected, limits = _compute_reference(own, batch)
            found = _run_engine(architecture, weights, base, batch)
            return found.shape != expected.shape or bool(_find_errors(found, expected, limits).any())
    return False


def _keep_tensors(_module: nn.Module, _inputs: object, result: object) -> object:
    """Drop other objects from a result, such as a key-value cache that the owner had switched off."""
    items = list(result.values()) if isinstance(result, Mapping) else result
    return [item for item in items if isinstance(item, Tensor)] if isinstance(items, tuple | list) else result


def _run_engine(architecture: Architecture, weights: bytes, base: bytes, batch: Sequence[Tensor]) -> Array:
    pairs = zip(architecture.inputs, batch, strict=True)
    samples = {item.id: one.double().numpy().reshape(-1, *item.shape) for item, one in pairs}
    outputs = Graph(architecture, parse_model(architecture, base, weights)).compute(samples)
    return np.hstack([outputs[name].reshape(len(batch[0]), -1) for name in architecture.outputs])


def _run(module: nn.Module, batch: Sequence[Tensor]) -> Array:
    return _join(call_module(module, batch))


def _join(outputs: Sequence[Tensor]) -> Array:
    """Return all outputs side by side, with a row for each sample."""
    return np.hstack([one.double().reshape(len(one), -1).numpy() for one in outputs])


def _compute_reference(module: nn.Module, batch: Sequence[Tensor]) -> tuple[Array, Array]:
    """Return a module's outputs, and the error that each may have."""
    outputs = call_module(copy_module(module), batch)
    expected = _join(outputs)
    if not _find_comparable_rows(expected).any():
        why = "the module returns NaN or infinity for every input that was tried. Pass a realistic example"
        raise Invalid(Reason.NOT_FINITE, why)
    jittered = _run(perturb(module, list_trainable(module), JITTER), batch)
    finite, other = (np.where(np.isfinite(one), one, 0) for one in (expected, jittered))
    largest = np.hstack(
        [np.full(one[0].numel(), one.double().nan_to_num(0, 0, 0).abs().max().item()) for one in outputs]
    )
    sensitivity = np.abs(finite - other).max(axis=0)
    return expected, TOLERANCE * np.ptp(finite, axis=0) + ROUNDING * largest + sensitivity


def _require_close(found: Array, expected: Array, limits: Array, why: str) -> None:
    if found.shape != expected.shape:
        raise Refusal.of(Rule.INEXACT_CONVERSION, why)
    if (is_wrong := _find_errors(found, expected, limits)).any():
        raise Refusal.of(
            Rule.INEXACT_CONVERSION, why, found=f"{found[is_wrong][0]:.6g}", expected=f"{expected[is_wrong][0]:.6g}"
        )


def _find_errors(found: Array, expected: Array, limits: Array) -> Array:
    """Return which outputs are wrong. An infinite output must match exactly."""
    with np.errstate(invalid="ignore"):
        is_right = (found == expected) | (np.abs(found - expected) <= limits)
    return np.asarray(_find_comparable_rows(expected)[:, None] & ~is_right)


def _find_comparable_rows(expected: Array) -> Array:
    """Return which rows are within the module's domain, which are usually those with only finite outputs.

    If there is none, the infinities are a mask, and a row counts if it has a finite output and no NaN.
    """
    is_finite = np.isfinite(expected)
    if is_finite.all(axis=1).any():
        return np.asarray(is_finite.all(axis=1))
    return np.asarray(is_finite.any(axis=1) & ~np.isnan(expected).any(axis=1))
