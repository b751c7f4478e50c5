"""Converts a torch module through `torch.onnx`. Needs torch and onnxscript; the module itself is never changed."""

import inspect
import logging
import re
import traceback
import warnings
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from dataclasses import replace
from typing import Any, Final

import numpy as np
import torch
from onnx import ModelProto
from torch import Tensor, nn
from torch.nn.utils.rnn import PackedSequence
from torch.overrides import TorchFunctionMode

from zarathustra.converters.copy_check import check_copy_on_rows
from zarathustra.converters.graph.builder import Array
from zarathustra.converters.loading import summarize
from zarathustra.converters.onnx.conversion import BATCH_SIZE, Conversion, convert_onnx, describe_onnx
from zarathustra.converters.onnx.origins import name_function, quote_source
from zarathustra.converters.onnx.table_packages import prepare_layers
from zarathustra.converters.torch_utils import copy_module, flatten_outputs
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.formats.ops.costs import Shape

BRANCHING: Final = (
    "its control flow depends on the data. Remove shortcuts such as `if mask.any():`, loop over all experts, and "
    "replace other conditions with `torch.where`"
)
READ_DATA: Final = inspect.getattr_static(Tensor, "data").__get__
PACKED: Final = (
    "it uses `pack_padded_sequence`. Run the layer on the padded batch and take its output at `lengths - 1`, or pass "
    "a file from `torch.onnx.export(dynamo=False)`"
)
REWRITES: Final[dict[Any, Callable[..., Tensor]]] = {
    READ_DATA: lambda tensor: tensor.detach(),
    torch.column_stack: lambda tensors: torch.cat([one if one.ndim > 1 else one.reshape(-1, 1) for one in tensors], 1),
    torch.hstack: lambda tensors: torch.cat(list(map(torch.atleast_1d, tensors)), int(tensors[0].ndim > 1)),
    torch.dstack: lambda tensors: torch.cat(list(map(torch.atleast_3d, tensors)), 2),
}


class ExportableCalls(TorchFunctionMode):
    """Replaces the calls that torch's exporter handles badly by their REWRITES.

    It crashes the process on `tensor.data`, which models use for EEGNet's max-norm constraint and to create an RNN's
    first state. It writes `column_stack` and its relatives as loops over ONNX sequences.
    """

    def __torch_function__(
        self, func: Callable[..., Any], types: Any, args: Sequence[Any] = (), kwargs: dict[str, Any] | None = None
    ) -> Any:
        rewritten: Callable[..., Any] = REWRITES.get(func, func)
        return rewritten(*args, **kwargs or {})


class Prepared(nn.Module):
    """Wraps a float32 copy of a torch module for export: it is in evaluation mode and returns a list of tensors."""

    def __init__(self, module: nn.Module) -> None:
        super().__init__()
        self.model = copy_module(module).to("cpu", torch.float32)
        prepare_layers(self.model)
        self.eval()

    def forward(self, *inputs: Tensor) -> list[Tensor]:
        with ExportableCalls() if torch.onnx.is_in_onnx_export() else nullcontext():
            return flatten_outputs(self.model(*inputs))


class Masked(nn.Module):
    """Gives a text model the attention mask of its token ids, so that padding does not change its predictions."""

    def __init__(self, module: nn.Module, padding: int) -> None:
        super().__init__()
        self.model, self.padding = module, padding

    def forward(self, tokens: Tensor) -> Any:
        return self.model(tokens, attention_mask=(tokens != self.padding).long())


def add_attention_mask(module: nn.Module, padding: int) -> nn.Module:
    """Return a module that takes only token ids. It is the given one, unless that has an `attention_mask` argument."""
    return Masked(module, padding) if "attention_mask" in inspect.signature(module.forward).parameters else module


def count_channels(module: nn.Module) -> int | None:
    """Return the number of input channels of a module's first convolution, if it has any."""
    return next((layer.in_channels for layer in module.modules() if isinstance(layer, nn.Conv2d)), None)


def convert_module(module: nn.Module, architecture: OpenArchitecture, notes: list[str] | None = None) -> Conversion:
    """Convert a module whose `forward` takes a batch for each input of the project. Raises Invalid.

    The result's `run` uses a copy, which it compares with the module on its first rows. Warnings go to `notes`.
    """
    prepared = Prepared(module)
    examples = [np.zeros((1, *item.shape), np.int64 if item.is_integer else np.float32) for item in architecture.inputs]
    conversion = convert_onnx(_export(prepared, examples, len(architecture.outputs)), architecture)
    shapes = [output.shape for output in conversion.outputs]
    uncompared = [] if notes is None else notes
    is_compared = False

    def run(batches: Sequence[Array]) -> list[Array]:
        nonlocal is_compared
        if not is_compared:
            uncompared.extend(check_copy_on_rows(module, _to_tensors(batches)))
            is_compared = True
        return _run_in_batches(prepared, shapes, batches)

    return replace(conversion, run=run)


def describe_module(module: nn.Module, example: object) -> tuple[tuple[Input, ...], dict[str, Shape], bool]:
    """Return a torch module's inputs and output shapes, and whether it is a classifier.

    `example` is an input batch, or a tuple with one batch for each input.
    """
    batches = example if isinstance(example, tuple | list) else [example]
    examples = [torch.as_tensor(batch)[:1].detach().cpu().numpy() for batch in batches]
    return describe_onnx(_export(Prepared(module), examples))


def _export(module: Prepared, examples: Sequence[Array], outputs: int | None = None) -> ModelProto:
    inputs, logger = _to_tensors(examples), logging.getLogger("torch.onnx")
    try:
        returned = _call_without_gradients(module, inputs)  # torch's own errors are clearer than the exporter's
    except Exception as error:  # the user's code may raise anything
        why = f"the module fails on inputs of shape {[list(one.shape) for one in inputs]}: {summarize(error)}"
        raise Invalid(Reason.BAD_SHAPE, why) from error
    if outputs not in (None, len(returned)):
        why = f"the module's `forward` returns {len(returned)} values, but the project needs {outputs}"
        raise Invalid(Reason.BAD_SHAPE, f"{why}. Return exactly the project's outputs, without losses or states")
    level = logger.level
    logger.setLevel(logging.ERROR)  # it warns about optional packages
    try:
        with warnings.catch_warnings(action="ignore"):
            program: Any = torch.onnx.export(module, inputs, dynamo=True, verbose=False)
    except torch.onnx.OnnxExporterError as error:
        why = PACKED if _packs_sequences(module, inputs) else _explain_export_error(error)
        raise Invalid(Reason.UNKNOWN_OP, f"torch cannot export the module to ONNX: {why}") from error
    finally:
        logger.setLevel(level)
    model: ModelProto = program.model_proto
    return model


def _explain_export_error(error: BaseException) -> str:
    while error.__cause__ is not None:
        error = error.__cause__
    if unknown := re.search(r"No ONNX function found for <OpOverload\(op='([\w.]+)'", str(error)):
        return f"it calls {name_function(unknown[1])}, which is not supported"
    why = BRANCHING if "guard on data-dependent" in str(error) else summarize(error)
    source = quote_source("".join(traceback.format_tb(error.__traceback__)))
    return f"{why}. The export stopped{source}" if source else why


def _packs_sequences(module: Prepared, inputs: Sequence[Tensor]) -> bool:
    seen: list[object] = []
    for layer in module.modules():
        layer.register_forward_pre_hook(lambda _, given: seen.extend(given))
    _call_without_gradients(module, inputs)
    return any(isinstance(one, PackedSequence) for one in seen)


def _run_in_batches(module: Prepared, shapes: Sequence[Shape], batches: Sequence[Array]) -> list[Array]:
    chunks = zip(*(torch.split(batch, BATCH_SIZE) for batch in _to_tensors(batches)), strict=True)
    parts = zip(*(_call_without_gradients(module, chunk) for chunk in chunks), strict=True)
    outputs = [torch.cat([one.reshape(-1) for one in part]).double().numpy() for part in parts]
    if [output.size for output in outputs] != [len(batches[0]) * np.prod(shape) for shape in shapes]:
        raise Invalid(
            Reason.BAD_SHAPE, "the module must return exactly the project's outputs, with a row for each sample"
        )
    return [output.reshape(-1, *shape) for output, shape in zip(outputs, shapes, strict=True)]


def _to_tensors(batches: Sequence[Array]) -> tuple[Tensor, ...]:
    return tuple(torch.tensor(one, dtype=torch.float32 if one.dtype.kind == "f" else torch.int64) for one in batches)


def _call_without_gradients(module: Prepared, inputs: Sequence[Tensor]) -> list[Tensor]:
    with torch.no_grad():
        return module.forward(*(one.clone() for one in inputs))  # it may change its input in place
