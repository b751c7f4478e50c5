"""Dispatches each traced torch call, by function name, to the converter that turns it into architecture nodes."""

import inspect
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from torch import Tensor

from zarathustra.legacy.torch_converter.arithmetic import COMBINING
from zarathustra.legacy.torch_converter.draft import Draft, Meaning, find_values
from zarathustra.legacy.torch_converter.layers import LAYERS
from zarathustra.legacy.torch_converter.shapes import MOVING, PARTING, keep

FUNCTIONS: Mapping[str, Callable[..., Any]] = {
    **LAYERS,
    **MOVING,
    **COMBINING,
    **dict.fromkeys(("dropout", "dropout1d", "dropout2d", "float", "to", "type_as"), keep),
}
SEVERAL = frozenset((*COMBINING, "matmul", "bmm"))  # several arguments may depend on an input


def add_call(
    draft: Draft, name: str, results: Sequence[Tensor], arguments: Sequence[Any], options: Mapping[str, Any]
) -> Sequence[Meaning]:
    """Append the nodes for one torch call, and return the node id of each result. Raises Invalid(UNKNOWN_OP)."""
    values = find_values((arguments, options))
    for value in values:
        if not isinstance(value.meaning, tuple):
            value.id  # noqa: B018  # re-raises the conversion error of an argument
    if name not in FUNCTIONS:
        draft.refuse(name)
    if name not in SEVERAL and values != list(arguments[:1]):
        draft.refuse(name, "only its first, positional argument may depend on an input")
    if name in PARTING:
        parts: list[str] = call(draft, PARTING[name], (results, *arguments), options)
        return parts
    return [call(draft, FUNCTIONS[name], (results[0], *arguments), options)]


def call(draft: Draft, convert: Callable[..., Any], arguments: Sequence[Any], options: Mapping[str, Any]) -> Any:
    """Call a converter. Raises Invalid(UNKNOWN_OP) if it does not accept these arguments."""
    try:
        inspect.signature(convert).bind(draft, *arguments, **options)
    except TypeError as error:
        draft.refuse("a call", f"unsupported arguments: {error}")
    return convert(draft, *arguments, **options)
