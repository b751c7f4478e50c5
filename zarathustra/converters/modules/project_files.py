"""The public call that converts a torch module for a project with hand-written files."""

import warnings

from torch import Tensor, nn

from zarathustra.converters.copy_check import check_copy_on_rows
from zarathustra.converters.modules.conversion import convert_module


def from_module(module: nn.Module, example: Tensor | tuple[Tensor, ...]) -> tuple[bytes, bytes, bytes]:
    """Convert a torch module to a project's `architecture.json`, `initial.safetensors` and `base.safetensors`.

    `example` is a batch of its input, or a tuple with one batch for each input. The module is converted in evaluation
    mode, as by `create_continuous`, and is not changed. Contributors train the parameters with `requires_grad`, under
    their own names. The base holds the other tensors and the constants. An evaluator calls the input `x` and the output
    `y`, or `x0`, `x1`, … if there are several.

    Raises Invalid if operators cannot compute the module, or a copy of it computes something else. For an unsupported
    call, the message quotes its line.
    """
    converted = convert_module(module, example)
    for warning in check_copy_on_rows(module, example if isinstance(example, tuple) else [example]):
        warnings.warn(warning, stacklevel=2)
    return converted
