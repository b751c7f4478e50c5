"""Converts the owner's module as the evaluator calls it, and warns of weights that contributors cannot improve."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from copy import deepcopy
from itertools import count
from typing import Any, Final

import numpy as np
import torch
from torch import nn

from zarathustra.authoring.continuous.client_notes import convert_with_notes, get_method_name
from zarathustra.authoring.continuous.drafts import ContinuousOptions
from zarathustra.authoring.continuous.own_code import OwnFile, generate_arrays, observe_calls, run_round
from zarathustra.authoring.continuous.signature import Signature, find_signature
from zarathustra.authoring.continuous.torch_model import Arguments, Keys, TorchModel, apply_call, map_arrays
from zarathustra.converters.copy_check import Place, check_copy
from zarathustra.converters.modules import ConvertedModule
from zarathustra.converters.modules.policies import Policy
from zarathustra.converters.modules.state import require_initialized, require_unscripted
from zarathustra.converters.modules.storage import require_size
from zarathustra.converters.modules.trainability import find_untrainable_weights, find_unused_weights, format_names
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.formats.architecture import parse_architecture

COMPARED_ROWS: Final = 64  # of `generate`, on which the module is compared with its copy


def convert_as_called(
    module: nn.Module,
    example: object,
    file: OwnFile,
    options: ContinuousOptions,
    findings: list[Finding],
) -> tuple[Signature, ConvertedModule]:
    """Find out how the evaluator calls the module, and convert it for those calls. Raises Invalid."""
    require_unscripted(module)
    require_initialized(module)
    require_size(module)
    called = apply_call(module, options.call, options.adapter)
    model = TorchModel(called, example)
    try:
        model, calls = observe_calls(file, model)
    except Invalid:
        _compare_with_copy(called, model, _sample_calls(file, model))  # perhaps only the copy fails
        raise
    compared = _sample_calls(file, model) or calls
    if rows := options.copy_check_rows:
        compared = [map_arrays(call, lambda _, array: array[:rows]) for call in compared]
    findings += Finding.each(Rule.UNTESTED_COPY, _compare_with_copy(called, model, compared))
    signature = find_signature(model, calls)
    view, batches, method = signature.build_module(), signature.example, get_method_name(options.call)
    return signature, convert_with_notes(view, batches, method=method, inputs=len(batches))


def _sample_calls(file: OwnFile, model: TorchModel) -> list[Arguments]:
    """Return the first, second, fourth, eighth and so on of a round's calls to the model, up to any error."""
    calls: list[Arguments] = []
    numbers = count(1)

    def record(*args: Any, **kwargs: Any) -> Any:
        call = model.bind(args, kwargs)
        if next(numbers).bit_count() == 1:
            calls.append(deepcopy(call))
        return model.run(call)

    with suppress(Invalid), file.explaining_errors():
        if file.find_function("evaluate"):
            file.run_seeded(bytes(16), lambda names, rng: names["evaluate"](record, rng))
        else:
            record(*generate_arrays(file, COMPARED_ROWS)[:-1])
    return calls


def _compare_with_copy(module: nn.Module, model: TorchModel, calls: Sequence[Arguments]) -> list[str]:
    def run(module: nn.Module, place: Place) -> Iterator[Any]:
        for call in calls:
            args, kwargs = model.unbind(map_arrays(model.cast(call), lambda _, array: place(torch.from_numpy(array))))
            yield module(*args, **kwargs)

    return check_copy(module, run)


def check_trainability(
    signature: Signature, converted: ConvertedModule, file: OwnFile, metric: str | None
) -> tuple[dict[str, str], list[Finding]]:
    """Return a note on trainable tensors that cannot affect the score, and a warning of those without a gradient.

    An unused tensor is harmless, because the converter refuses one that a cache hides.
    """
    architecture, notes, findings = parse_architecture(converted.architecture), {}, []
    outputs = zip(architecture.outputs, signature.outputs, strict=True)
    read = [name for name, layout in outputs if _is_read(layout.path, signature, file, metric)]
    unused = find_unused_weights(architecture, converted.base, read)
    if unused and not isinstance(signature.model.source, Policy):  # which carries its critic for further training
        notes["unused"] = f"the score does not depend on {', '.join(unused)}"
    batch = [torch.tensor(array) for array in signature.example]
    untrainable = find_untrainable_weights(signature.build_module(), batch, architecture, converted.base)
    if names := [name for name in untrainable if name not in unused]:
        why = f"`load_module` and the pulled train.py get no gradient for {format_names(names)}"
        remedy = "Tell contributors to train your own class, with `load_champion`."
        findings.append(Finding(Rule.INCOMPLETE_KIT, f"{why}, as happens behind a straight-through layer.", remedy))
    return notes, findings


def _is_read(path: Keys, signature: Signature, file: OwnFile, metric: str | None) -> bool:
    """Return whether the evaluator needs an output. It may ignore one, such as a policy's value estimate."""

    def remove_output(result: Any) -> Any:
        return map_arrays(result, lambda place, output: None if place == path else output)

    if len(signature.outputs) == 1:
        return True
    with suppress(Invalid):
        without = run_round(file, signature, bytes(16), metric, remove_output)
        return not np.array_equal(without.values, run_round(file, signature, bytes(16), metric).values)
    return True
