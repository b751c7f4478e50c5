"""Explains why a call cannot be converted, and finds it in the owner's code."""

import ast
import inspect
import linecache
import traceback
from types import FrameType
from typing import Final

from torch import nn

from zarathustra.converters.onnx.origins import quote_source
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

MASKED: Final = "the number of selected elements depends on the data. Compute all of them, and use `torch.where`"
RANDOM: Final = "it is random in evaluation mode. Guard it with `if self.training:`, or take the noise as an input"
BRANCHING: Final = (
    "it turns a tensor that depends on the inputs or weights into a Python or NumPy value. Keep it a tensor, replace "
    "`if` with `torch.where`, and give loops a fixed number of steps"
)
AUTOCAST: Final = "`torch.autocast` rounds it to 16 bits, but operators use float32. Pass it `enabled=self.training`"
ADVICE: Final = {  # by a part of the operator's name
    "linalg": "the engine lacks this matrix function. Use `solve`, `cholesky` or a fixed number of iterations",
    "embedding_renorm": "`max_norm` changes the weights. Remove it, and limit the norm of the result instead",
    "embedding_bag": "use `nn.Embedding`, and take the sum, mean or maximum of its result",
    "pack_padded": "run the layer on the padded batch instead, and take its output at `lengths - 1`",
    "": "the engine has no such op. Write it with elementary functions, or move this step into the evaluator",
}
READS_VALUES: Final = ("_local_scalar_dense", "equal", "allclose")


class RefusalError(Invalid):
    """A call that cannot be converted. The message quotes the owner's line that is running, or names the layer."""

    def __init__(self, name: str, why: str) -> None:
        frames = _list_module_frames()
        source = quote_source("".join(traceback.StackSummary.extract(reversed(frames)).format()))
        layers = (f" in {type(layer).__name__}" for frame, _ in frames if (layer := _get_layer(frame)) is not None)
        call = "a call" if name in READS_VALUES else name.strip("_")
        super().__init__(Reason.UNKNOWN_OP, f"cannot convert {call}{source or next(layers, '')}: {why}")
        self.why = why


def is_checking() -> bool:
    """Return whether the running code reads a value only to check it, with `assert` or `if …: raise`."""
    frames = _list_module_frames()
    is_validating = any(frame.f_globals.get("__name__") == "torch.distributions.distribution" for frame, _ in frames)
    own = [pair for pair in frames if not pair[0].f_globals.get("__name__", "").startswith(("torch.", "zarathustra."))]
    return is_validating or any(_is_check(frame.f_code.co_filename, line) for frame, line in own[:1])


def _is_check(path: str, line: int) -> bool:
    try:
        tree = ast.parse("".join(linecache.getlines(path)))
    except SyntaxError:  # the file has changed since it was imported
        return False
    for node in ast.walk(tree):
        match node:
            case ast.Assert(test=test) | ast.If(test=test, body=[*_, ast.Raise()]):
                if node.lineno <= line <= (test.end_lineno or 0):
                    return True
    return False


def _list_module_frames() -> list[tuple[FrameType, int]]:
    """Return the frames inside the outermost module and their line numbers, innermost first."""
    frames = list(traceback.walk_stack(inspect.currentframe()))
    return frames[: max((at for at, (frame, _) in enumerate(frames) if _get_layer(frame) is not None), default=0)]


def _get_layer(frame: FrameType) -> nn.Module | None:
    return layer if isinstance(layer := frame.f_locals.get("self"), nn.Module) else None
