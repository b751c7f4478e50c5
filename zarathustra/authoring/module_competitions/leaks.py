"""Tests whether an entry's weights could read the labels: with quick probes, and a language model with a proof."""

import inspect
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from itertools import product
from typing import Any, Final

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.authoring.continuous.torch_model import list_arrays, map_arrays
from zarathustra.authoring.module_competitions.pipeline import Pipeline
from zarathustra.converters.modules import ConvertedModule
from zarathustra.converters.modules.causality import USUAL_LEAKS, CausalityProof
from zarathustra.converters.modules.state import copy_for_evaluation, list_trainable, perturb
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Refusal, Rule
from zarathustra.core.reasons import Reason
from zarathustra.datasets.arrays import Arrays, select_rows
from zarathustra.formats.metrics.positions import NO_LABEL, Positions
from zarathustra.formats.preprocessing import Array

COMPARED_ROWS: Final = 256
SAME_OUTPUT_ROWS: Final = 32
PROBED_POSITIONS: Final = 12
TOLERANCE: Final = 1e-6  # of the largest output; a causal model's earlier outputs normally keep every bit


def check_leaks(
    pipeline: Pipeline, training: Arrays, layout: Positions | None = None, ignored: int | None = None
) -> list[str]:
    """Raise Invalid if weights can reach the labels, and return warnings about the cases that no probe decides.

    `layout` and `ignored` are those of a built-in metric for each position, which can score a language model too.
    """
    sample = _sample_rows(pipeline, training, layout, ignored)
    if layout and layout.logits > 1:
        pipeline = replace(pipeline, loss=partial(_sum_label_logits, layout))
    module = _copy_with_noise(pipeline)
    _require_fixed_loss(pipeline, module, select_rows(sample, slice(3)))
    warnings = []
    for name, target in product(pipeline.inputs, pipeline.targets):
        is_copy = np.array_equal(training[name].ravel(), training[target].ravel())
        shift = None if pipeline.loss is None else _find_shift(sample[name], sample[target])
        if shift is not None:
            _probe_causality(pipeline, module, sample, name, target, shift)
        elif is_copy and sample[target][0].size == 1:
            raise Refusal.of(Rule.COPIED_TARGET, f"the input {name!r} is a copy of the target {target!r}: `drop` it")
        elif is_copy:
            warnings.append(
                f"The input {name} equals the target. Unless the module has a bottleneck, weights can copy it."
            )
    return warnings


def require_causality(
    pipeline: Pipeline, converted: ConvertedModule, training: Arrays, layout: Positions | None, ignored: int | None
) -> None:
    """Raise Invalid if the labels repeat an input's tokens, unless the graph proves that no weights can copy them."""
    if pipeline.loss is None and not (layout and layout.logits > 1):
        return
    sample = _sample_rows(pipeline, training, layout, ignored)
    for name, target in product(pipeline.inputs, pipeline.targets):
        if (shift := _find_shift(sample[name], sample[target])) is None:
            continue
        proof = CausalityProof(converted, name)
        if layout and pipeline.loss is None:
            latest = layout.arrange(proof.find_latest_tokens().reshape(1, -1))[0].max(axis=1)
        elif (latest := proof.find_latest_tokens_by_label(target, pipeline.targets)) is None:
            why = f"{target} is part of {name}, and creation cannot tell which prediction `loss` compares with a label"
            raise Refusal.of(Rule.NON_CAUSAL_MODEL, f"{why}: compute a loss for each position, and then combine those")
        labels = training[target]
        is_counted = ((labels >= 0) & (labels != ignored)).any(axis=0)
        if (leaks := np.flatnonzero(is_counted & (latest >= np.arange(len(latest)) + shift))).size:
            raise Refusal.of(
                Rule.NON_CAUSAL_MODEL,
                f"with other weights, the prediction of {target}[{leaks[0]}] could see that token in {name}, or later "
                f"ones, so an entry could copy it. The module must be causal for all weights, and `loss` must compare "
                f"each position with the next token. {USUAL_LEAKS}",
            )


def _sample_rows(pipeline: Pipeline, training: Arrays, layout: Positions | None, ignored: int | None) -> Arrays:
    """Return rows from all over the data, which may be sorted. Labels that a metric ignores become negative."""
    rows = len(training[pipeline.inputs[0]])
    sample = select_rows(training, slice(None, None, max(1, rows // COMPARED_ROWS)))
    if layout and layout.logits > 1:
        (target,) = pipeline.targets
        sample[target] = np.where(sample[target] == ignored, NO_LABEL, sample[target].astype(np.int64))
    return sample


def _sum_label_logits(layout: Positions, outputs: Tensor, labels: Tensor) -> Tensor:
    """A loss whose gradient shows which logits the metric compares with each label."""
    logits: Any = outputs.flatten(1)
    chosen = labels.flatten(1).clamp(0, layout.logits - 1)[..., None]
    return torch.as_tensor(layout.arrange(logits)).gather(2, chosen).sum((1, 2))


def _copy_with_noise(pipeline: Pipeline) -> nn.Module:
    """Return a copy with other weights, so that a path counts even if the baseline has closed it with zeros."""
    module = copy_for_evaluation(pipeline.module)
    return perturb(module, list_trainable(module), 0.1).requires_grad_(False)


@torch.enable_grad()
def _require_fixed_loss(pipeline: Pipeline, module: nn.Module, rows: Arrays) -> None:
    batch = pipeline.to_batch(rows)
    outputs = map_arrays(pipeline.predict(module, batch), lambda _, output: torch.as_tensor(output).detach())
    if pipeline.apply_loss(outputs, batch).requires_grad:
        why = "`loss` uses a trainable tensor: freeze it with `requires_grad_(False)`, or apply it in the module"
        raise Invalid(Reason.BAD_SETTING, why)


def _find_shift(tokens: Array, labels: Array) -> int | None:
    """Return 0 or 1 if each label repeats the token that is this much later, as in a language model, and else None."""
    if not all(values.ndim == 2 and values.dtype.kind in "iu" for values in (tokens, labels)):
        return None
    for shift in (0, 1):
        length = min(tokens.shape[1] - shift, labels.shape[1])
        expected, found = tokens[:, shift : shift + length], labels[:, :length]
        is_counted = found >= 0
        mismatches = (is_counted & (found != expected)).sum(axis=1)
        repeated = found[is_counted & (found == expected)]
        # A shifted row's last label, such as the end of the text, can face padding.
        if mismatches.max() <= shift and len(repeated) > 2 * mismatches.sum() and len(np.unique(repeated)) > 1:
            return shift if labels.shape[1] > 1 else None
    return None


def _probe_causality(pipeline: Pipeline, module: nn.Module, sample: Arrays, name: str, target: str, shift: int) -> None:
    """Raise Invalid if an output that is scored against a label depends on that token, or on a later one.

    This finds attention without a causal mask, and a loss that forgets to shift the labels.
    """
    labels = sample[target][:, : sample[name].shape[1] - shift]
    longest = int(np.argmax([len(np.unique(row[row >= 0])) for row in labels]))
    batch = pipeline.to_batch(select_rows(sample, np.array([longest, longest])))  # `squeeze` mistakes a single row
    first, second = np.unique(labels[labels >= 0])[-2:].tolist()

    def replace_tokens(column: str, positions: slice) -> dict[str, Tensor]:
        tokens = batch[column].clone()
        tokens[:, positions] = torch.where(tokens[:, positions] == first, second, first)
        return batch | {column: tokens}

    outputs = pipeline.predict(module, batch)
    before, gradient = _flatten(outputs), _compute_gradient(pipeline, outputs, batch)
    for position in _choose_positions(np.flatnonzero(labels[longest] >= 0)):
        relabelled = replace_tokens(target, slice(position, position + 1))
        influence = (_compute_gradient(pipeline, outputs, relabelled) - gradient).abs()
        is_scored = influence > influence.max() / 2
        if not gradient.any():
            is_scored = _mark_earlier_outputs(outputs, batch[name], position + shift)
        after = _flatten(pipeline.predict(module, replace_tokens(name, slice(position + shift, None))))
        if not torch.allclose(after[is_scored], before[is_scored], rtol=TOLERANCE, atol=TOLERANCE):
            raise Refusal.of(
                Rule.NON_CAUSAL_MODEL,
                f"the prediction of {target}[{position}] can see that token in {name}, or later ones, so weights could "
                "copy it. The module must be causal, and each position must be compared with the next token, as in "
                "`logits[:, :-1]` and `labels[:, 1:]`. Do that in `loss`, or for a `metric`, in `call` and your rows",
            )


def _choose_positions(counted: Array) -> list[int]:
    """Return the first and last positions, and random ones. Even steps could miss attention within blocks."""
    others = np.random.default_rng(0).permutation(counted[2:-1])[: PROBED_POSITIONS - 3]
    return sorted({*counted[:2].tolist(), *others.tolist(), *counted[-1:].tolist()})


def _mark_earlier_outputs(outputs: Any, tokens: Tensor, position: int) -> Tensor:
    """Mark the outputs before a position, in the tensors whose second axis has the length of the text."""

    def mark(_: object, output: Tensor) -> Tensor:
        marks = torch.zeros_like(output)
        if output.shape[:2] == tokens.shape:
            marks[:, :position] = 1
        return marks

    return _flatten(map_arrays(outputs, mark)).bool()


@torch.enable_grad()
def _compute_gradient(pipeline: Pipeline, outputs: Any, batch: dict[str, Tensor]) -> Tensor:
    """Return the gradient of the first row's loss by its outputs, or zeros if there is none."""
    leaves = map_arrays(outputs, lambda _, output: output.detach().requires_grad_(output.is_floating_point()))
    losses = pipeline.apply_loss(map_arrays(leaves, lambda _, leaf: leaf.clone()), batch)
    if losses.requires_grad:
        torch.autograd.backward(losses[0])
    return _flatten(map_arrays(leaves, lambda _, leaf: torch.zeros_like(leaf) if leaf.grad is None else leaf.grad))


def _flatten(outputs: Any) -> Tensor:
    """Return the first row of all outputs as one vector."""
    return torch.cat(
        [(output[0] if output.ndim else output).detach().flatten().float() for output in list_arrays(outputs).values()]
    )


def find_ignored_inputs(pipeline: Pipeline, training: Arrays) -> list[str]:
    """Return the inputs of one number per row that change no output, such as an index that `**kwargs` swallows."""
    ignored = []
    for name in pipeline.inputs:
        values = training[name]
        if values[0].size > 1 or values.min() == values.max():
            continue
        module = _copy_with_noise(pipeline)
        batch = pipeline.to_batch(select_rows(training, np.array([values.argmin(), values.argmax()])))
        swapped = batch | {name: batch[name].flip(0)}
        if torch.equal(_flatten(pipeline.predict(module, batch)), _flatten(pipeline.predict(module, swapped))):
            ignored.append(name)
    return ignored


def has_same_outputs(pipeline: Pipeline, other: Pipeline, training: Arrays) -> bool:
    """Return whether a pipeline with fewer inputs runs, and changes no output of the first rows."""
    module, batch = _copy_with_noise(pipeline), pipeline.to_batch(select_rows(training, slice(SAME_OUTPUT_ROWS)))
    try:
        first, second = (list_arrays(one.predict(module, batch)).values() for one in (pipeline, other))
    except Invalid:
        return False
    return len(first) == len(second) and all(map(torch.equal, first, second))


def list_captured_tensors(*functions: object) -> list[str]:
    """Return the names of the tensors that functions read besides their arguments. The graph can make them public."""
    names = []
    pending: list[Callable[..., Any]] = [function for function in functions if callable(function)]
    for function in pending:
        for name, value in _iter_captured(function):
            if isinstance(value, Tensor | np.ndarray) or (isinstance(value, nn.Module) and value.state_dict()):
                names.append(name)
            elif inspect.isfunction(value) and value.__module__ == function.__module__ and value not in pending:
                pending.append(value)
    return sorted(set(names))


def _iter_captured(function: Callable[..., Any]) -> Iterator[tuple[str, object]]:
    if isinstance(function, nn.Module):
        yield from function.state_dict().items()
    elif isinstance(function, partial):
        yield from function.keywords.items()
    elif inspect.isfunction(function):
        variables = inspect.getclosurevars(function)
        yield from {**variables.globals, **variables.nonlocals}.items()
        yield from ((name, parameter.default) for name, parameter in inspect.signature(function).parameters.items())
