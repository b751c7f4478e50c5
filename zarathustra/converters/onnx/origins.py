"""Describes an ONNX node in error messages, by the user's own code if torch's exporter has recorded it."""

import re
from pathlib import PurePath
from typing import Final

from onnx import NodeProto

from zarathustra.core.errors import Invalid

TORCH_KEYS: Final = "pkg.torch.onnx."
_FRAME: Final = re.compile(r'File "([^"]+)", line (\d+), in .*(?:\n {4}(.*))?')
_INTERNAL: Final = re.compile(r"(^|[/\\])(torch|zarathustra[/\\](converters|sdk))[/\\]|<eval_with_key>")


def add_origin(error: Invalid, node: NodeProto, number: int) -> Invalid:
    """Add the name and location of the failing operation to a conversion error that has none yet."""
    if "op" in error.details:
        return error
    recorded = {item.key.removeprefix(TORCH_KEYS): item.value for item in node.metadata_props}
    # Both lists go from the root module to the operation.
    modules, classes = (re.findall("'([^']*)'", recorded.get(key, "")) for key in ("name_scopes", "class_hierarchy"))
    if len(classes) < 2:
        why = f"cannot convert {node.op_type}: {error.message}"
        return Invalid(error.reason, why, op=node.op_type, node=node.name or f"#{number}")
    is_layer = classes[-2].startswith("torch.nn.modules.")
    op = f"nn.{classes[-2].rpartition('.')[2]}" if is_layer else name_function(classes[-1])
    place = {"module": modules[-2]} if len(modules) > 2 else {}
    why = f"cannot convert {op}{quote_source(recorded.get('stack_trace', ''))}: {error.message}"
    return Invalid(error.reason, why, op=op, **place)


def name_function(overload: str) -> str:
    """Shorten the name of one of torch's operators, such as `aten.tan.default`, to that of its function."""
    return re.sub(r"^(?:aten|prims)\.(\w+).*", r"\1", overload)


def quote_source(traceback: str) -> str:
    """Return a phrase with the innermost line of a traceback that is neither torch's nor ours, if there is one."""
    for path, line, code in reversed(_FRAME.findall(traceback)):
        if not _INTERNAL.search(path):
            return (f" in `{code.strip()[:200]}`" if code.strip() else "") + f" ({PurePath(path).name}, line {line})"
    return ""
