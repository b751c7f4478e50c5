"""Converts the owner's module as the evaluator calls it, and warns of weights that contributors cannot improve."""

from contextlib import suppress
from typing import Any

import numpy as np
import torch
from torch import nn

from zarathustra.converters.modules import ConvertedModule
from zarathustra.converters.modules.state import require_initialized, require_unscripted
from zarathustra.converters.modules.storage import require_size
from zarathustra.converters.modules.trainability import find_untrainable_weights, find_unused_weights, format_names
from zarathustra.core.errors import Invalid
from zarathustra.formats.architecture import parse_architecture
from zarathustra.sdk.continuous.client_notes import convert_with_notes, get_method_name
from zarathustra.sdk.continuous.drafts import ContinuousOptions
from zarathustra.sdk.continuous.own_code import OwnFile, observe_calls, run_round
from zarathustra.sdk.continuous.signature import Signature, find_signature
from zarathustra.sdk.continuous.torch_model import Keys, TorchModel, apply_call, map_arrays


def convert_as_called(
    module: nn.Module, example: object, file: OwnFile, options: ContinuousOptions
) -> tuple[Signature, ConvertedModule]:
    """Find out how the evaluator calls the module, and convert it for those calls. Raises Invalid."""
    require_unscripted(module)
    require_initialized(module)
    require_size(module)
    signature = find_signature(*observe_calls(file, TorchModel(apply_call(module, options.call), example)))
    view, batches, method = signature.build_module(), signature.example, get_method_name(options.call)
    return signature, convert_with_notes(view, batches, method=method, inputs=len(batches))


def check_trainability(
    signature: Signature, converted: ConvertedModule, file: OwnFile, metric: str | None
) -> list[str]:
    """Warn of trainable tensors that cannot affect the score, and of those that only the owner's class can train."""
    architecture, warnings = parse_architecture(converted.architecture), []
    outputs = zip(architecture.outputs, signature.outputs, strict=True)
    read = [name for name, layout in outputs if _is_read(layout.path, signature, file, metric)]
    if unused := find_unused_weights(architecture, converted.base, read):
        warnings.append(
            f"These trainable tensors cannot affect the score: {', '.join(unused)}. If they should, check that "
            "evaluation mode uses them, and not a cached copy."
        )
    batch = [torch.tensor(array) for array in signature.example]
    untrainable = find_untrainable_weights(signature.build_module(), batch, architecture, converted.base)
    if names := [name for name in untrainable if name not in unused]:
        warnings.append(
            f"`load_module` and the pulled train.py get no gradient for {format_names(names)}, as happens behind a "
            "straight-through layer. Tell contributors to train your own class, with `load_champion`."
        )
    return warnings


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
