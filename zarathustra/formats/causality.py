"""Proves from its graph that a language model is causal: with any weights, no position's output sees a later token.

The target at position t is the input at t + 1, so a model that can look ahead can copy its answers.

The proof follows the axis of positions through the graph, and how far ahead each value can see. A padded convolution
therefore passes if a later Slice drops the positions that it added. An op without a rule fails the proof. The rules are
part of `evaluator/4`: changing which graphs pass needs a new format.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import accumulate
from math import prod
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import SUCCESSORS, Node
from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.open_architecture import AnyArchitecture, OpenArchitecture, parse_any_architecture
from zarathustra.formats.ops.costs import Shape, get_integer

RESHAPES: Final = ("Flatten", "Reshape")
LEAK_BY_ROUNDING: Final = ("Conv1d", "Conv2d", "SelfAttention", "Attention")  # on the legacy engines; see `legacy`


@dataclass(frozen=True)
class _Sequence:
    """A value whose slice i along `axis` depends only on the tokens up to i + `lookahead`."""

    shape: Shape
    axis: int = 0
    lookahead: int = 0
    cause: Node | None = None  # the node at which the lookahead became positive


# Returns the output's axis of positions and its lookahead, or None if the op may mix positions freely.
_Rule = Callable[[Node, Sequence[_Sequence]], tuple[int, int] | None]


def describe_lookahead(architecture: bytes, evaluator: bytes) -> str:
    """Return a warning if a published project's language model may read its answers, or else an empty string."""
    try:
        parsed = parse_any_architecture(architecture)
        is_language_model = parse_evaluator(evaluator, parsed.engine).goals[0].definition.is_language_model
    except Invalid:  # a Python evaluator declares no metric
        return ""
    try:
        if is_language_model:
            validate_causality(parsed)
    except Invalid as error:
        return f"In this project, a model can win by copying its answers: {error.message}."
    return ""


def validate_causality(architecture: AnyArchitecture) -> None:
    """Raise Invalid(BAD_EVALUATOR) unless the architecture is fixed, and provably causal."""
    if isinstance(architecture, OpenArchitecture):
        raise _build_error("an open architecture lets a model read it; a language model needs a fixed architecture")
    values = {item.id: _Sequence(item.shape) for item in architecture.inputs}
    nodes = list(architecture.nodes)
    while len(nodes) > 1 and nodes[-1].op in RESHAPES:  # scoring flattens the output anyway
        nodes.pop()
    for node in nodes:
        if architecture.engine in SUCCESSORS and node.op in LEAK_BY_ROUNDING:
            why = f"the engine {architecture.engine} leaks later tokens through the rounding of node {node.id!r}"
            raise _build_error(f"{why}: use the engine {SUCCESSORS[architecture.engine]}")
        values[node.id] = _follow(node, [values[name] for name in node.sources])
    output = values[nodes[-1].id]
    if output.cause is not None:
        raise _build_error(f"node {output.cause.id!r} ({output.cause.op}) lets a position see later tokens")
    lengths = {item.shape[0] for item in architecture.inputs}
    if prod(output.shape[: output.axis]) > 1 or lengths != {output.shape[output.axis]}:
        raise _build_error("the output does not have one row for each position of the input")


def _follow(node: Node, sources: Sequence[_Sequence]) -> _Sequence:
    rule = _RULES.get(node.op)
    found = rule(node, sources) if rule and len({one.axis for one in sources}) == 1 else None
    if found is None:
        raise _build_error(f"node {node.id!r} ({node.op}) is not provably causal")
    output = _Sequence(node.cost.shape, *found)
    cause = next((one.cause for one in sources if one.cause is not None), node)
    return replace(output, cause=cause) if output.lookahead > 0 else output


def _build_error(why: str) -> Invalid:
    return Invalid(Reason.BAD_EVALUATOR, f"the next token is part of the input, and {why}")


def _keep(_node: Node, sources: Sequence[_Sequence]) -> tuple[int, int]:
    return sources[0].axis, max(one.lookahead for one in sources)


def _mix_along_dim(node: Node, sources: Sequence[_Sequence]) -> tuple[int, int] | None:
    """The rule for ops that mix values along their argument `dim`, or else along the last axis."""
    return None if sources[0].axis == _find_dim(node, sources[0]) else _keep(node, sources)


def _find_dim(node: Node, source: _Sequence) -> int:
    dim = get_integer(node.arguments, "dim") if "dim" in node.arguments else -1
    return len(source.shape) - 1 if dim == -1 else dim - 1


def _scan(node: Node, sources: Sequence[_Sequence]) -> tuple[int, int] | None:
    """The rule for recurrent layers and attention, which run along the first axis."""
    return _keep(node, sources) if sources[0].axis == 0 and node.arguments.get("causal", True) else None


def _average(node: Node, sources: Sequence[_Sequence]) -> tuple[int, int] | None:
    (source,), dim = sources, _find_dim(node, sources[0])
    return None if dim == source.axis else (source.axis - (dim < source.axis), source.lookahead)


def _convolve(node: Node, sources: Sequence[_Sequence]) -> tuple[int, int] | None:
    (source,) = sources
    kernel, dilation, padding, stride = (
        get_integer(node.arguments, name) for name in ("kernel_size", "dilation", "padding", "stride")
    )
    if source.axis == 0 or stride > 1:
        return None
    return source.axis, source.lookahead + dilation * (kernel - 1) - padding


def _slice(node: Node, sources: Sequence[_Sequence]) -> tuple[int, int] | None:
    (source,) = sources
    if _find_dim(node, source) != source.axis:
        return _keep(node, sources)
    start, step = get_integer(node.arguments, "start"), get_integer(node.arguments, "step")
    return (source.axis, source.lookahead + start) if step == 1 else None


def _concatenate(node: Node, sources: Sequence[_Sequence]) -> tuple[int, int]:
    axis = sources[0].axis
    if _find_dim(node, sources[0]) != axis:
        return _keep(node, sources)
    offsets = accumulate((one.shape[axis] for one in sources), initial=0)
    return axis, max(one.lookahead - offset for one, offset in zip(sources, offsets, strict=False))


def _transpose(node: Node, sources: Sequence[_Sequence]) -> tuple[int, int]:
    (source,) = sources
    first, second = get_integer(node.arguments, "a") - 1, get_integer(node.arguments, "b") - 1
    return {first: second, second: first}.get(source.axis, source.axis), source.lookahead


def _reshape(node: Node, sources: Sequence[_Sequence]) -> tuple[int, int] | None:
    (source,), shape = sources, node.cost.shape
    wanted = prod(source.shape[: source.axis]), source.shape[source.axis]
    axis = next((axis for axis, size in enumerate(shape) if (prod(shape[:axis]), size) == wanted), None)
    return None if axis is None else (axis, source.lookahead)


_RULES: Final[Mapping[str, _Rule]] = {
    **dict.fromkeys(("ReLU", "LeakyReLU", "GELU", "FastGELU", "SiLU", "Tanh", "Sigmoid", "Add", "Sub", "Mul"), _keep),
    **dict.fromkeys(("Embedding", "PosEmbedding", "BatchNorm1d", "BatchNorm2d"), _keep),
    **dict.fromkeys(("Linear", "LayerNorm", "RMSNorm", "Rotary", "Softmax", "LogSoftmax"), _mix_along_dim),
    **dict.fromkeys(("SelfAttention", "Attention", "LSTM", "GRU"), _scan),
    **dict.fromkeys(("Conv1d", "Conv2d"), _convolve),
    **dict.fromkeys(RESHAPES, _reshape),
    "MeanPool": _average,
    "Slice": _slice,
    "Concat": _concatenate,
    "Transpose": _transpose,
}
