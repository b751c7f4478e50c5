"""Proves from its graph that a language model is causal: with any weights, no position's output sees a later token.

The target at position t is the input at t + 1, so a model that can look ahead can copy its answers.

The proof follows the positions through the graph, and how far ahead each value can see. A padded convolution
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
from zarathustra.formats.architecture import Node
from zarathustra.formats.evaluators.evaluator import parse_evaluator  # noqa: TID251
from zarathustra.formats.open_architecture import AnyArchitecture, OpenArchitecture, parse_any_architecture
from zarathustra.formats.ops.costs import Shape, get_integer

LEAK_BY_ROUNDING: Final = ("Conv1d", "Conv2d", "SelfAttention", "Attention")  # on the legacy engines; see `legacy`


@dataclass(frozen=True)
class _Sequence:
    """A value in which position p depends only on the tokens up to p + `lookahead`.

    Index i along `axis` belongs to position i // `step` % `length`, so the axis may be merged with others.
    """

    shape: Shape
    length: int
    axis: int = 0
    step: int = 1
    lookahead: int = 0
    cause: Node | None = None  # the node at which the lookahead became positive

    @property
    def has_own_axis(self) -> bool:
        return self.shape[self.axis] == self.length

    @property
    def stride(self) -> int:
        """The distance between two positions in the flattened value."""
        return self.step * prod(self.shape[self.axis + 1 :])


# Returns where the output's positions lie and how far they see, or None if the op may mix them freely.
_Rule = Callable[[Node, Sequence[_Sequence]], _Sequence | None]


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
    values = {item.id: _Sequence(item.shape, item.shape[0]) for item in architecture.inputs}
    for node in architecture.nodes:
        if (successor := architecture.engine_spec.successor) and node.op in LEAK_BY_ROUNDING:
            why = f"the engine {architecture.engine} leaks later tokens through the rounding of node {node.id!r}"
            raise _build_error(f"{why}: use the engine {successor}")
        values[node.id] = _follow(node, [values[name] for name in node.sources])
    output = values[architecture.outputs[0]]
    if output.cause is not None:
        raise _build_error(f"node {output.cause.id!r} ({output.cause.op}) lets a position see later tokens")
    lengths = {item.shape[0] for item in architecture.inputs}
    if lengths != {output.length} or output.stride * output.length != prod(output.shape):
        raise _build_error("the output does not have one row for each position of the input")


def _follow(node: Node, sources: Sequence[_Sequence]) -> _Sequence:
    rule = _RULES.get(node.op)
    output = rule(node, sources) if rule and len({one.axis for one in sources}) == 1 else None
    if output is None:
        raise _build_error(f"node {node.id!r} ({node.op}) is not provably causal")
    cause = next((one.cause for one in sources if one.cause is not None), node)
    return replace(output, shape=node.cost.shape, cause=cause if output.lookahead > 0 else None)


def _build_error(why: str) -> Invalid:
    return Invalid(Reason.BAD_EVALUATOR, f"the next token is part of the input, and {why}")


def _keep(_node: Node, sources: Sequence[_Sequence]) -> _Sequence | None:
    """The rule for ops that combine only values of the same position."""
    is_aligned = len({(one.step, one.length) for one in sources}) == 1
    return max(sources, key=lambda one: one.lookahead) if is_aligned else None


def _mix_along_dim(node: Node, sources: Sequence[_Sequence]) -> _Sequence | None:
    """The rule for ops that mix values along their argument `dim`, or else along the last axis."""
    return None if sources[0].axis == _find_dim(node, sources[0]) else _keep(node, sources)


def _find_dim(node: Node, source: _Sequence) -> int:
    dim = get_integer(node.arguments, "dim") if "dim" in node.arguments else -1
    return len(source.shape) - 1 if dim == -1 else dim - 1


def _multiply_matrices(node: Node, sources: Sequence[_Sequence]) -> _Sequence | None:
    return _keep(node, sources) if sources[0].axis < len(sources[0].shape) - 2 else None


def _scan(node: Node, sources: Sequence[_Sequence]) -> _Sequence | None:
    """The rule for recurrent layers and attention, which run along the first axis."""
    runs_forward = sources[0].axis == 0 and sources[0].has_own_axis and node.arguments.get("causal", True)
    return _keep(node, sources) if runs_forward else None


def _average(node: Node, sources: Sequence[_Sequence]) -> _Sequence | None:
    (source,), dim = sources, _find_dim(node, sources[0])
    if dim == source.axis:
        return None
    return replace(source, axis=source.axis - 1) if dim < source.axis else source


def _convolve(node: Node, sources: Sequence[_Sequence]) -> _Sequence | None:
    (source,) = sources
    kernel, dilation, padding, stride = (
        get_integer(node.arguments, name) for name in ("kernel_size", "dilation", "padding", "stride")
    )
    if source.axis == 0 or stride > 1:
        return None
    return _resize(node, sources, source.lookahead + dilation * (kernel - 1) - padding)


def _slice(node: Node, sources: Sequence[_Sequence]) -> _Sequence | None:
    (source,) = sources
    if _find_dim(node, source) != source.axis:
        return source
    start, step = get_integer(node.arguments, "start"), get_integer(node.arguments, "step")
    return _resize(node, sources, source.lookahead + start) if step == 1 else None


def _concatenate(node: Node, sources: Sequence[_Sequence]) -> _Sequence | None:
    if _find_dim(node, sources[0]) != sources[0].axis:
        return _keep(node, sources)
    offsets = accumulate((one.length for one in sources), initial=0)
    return _resize(node, sources, max(one.lookahead - offset for one, offset in zip(sources, offsets, strict=False)))


def _resize(node: Node, sources: Sequence[_Sequence], lookahead: int) -> _Sequence | None:
    """Return the output of an op that adds, drops or shifts positions, which needs them on an axis of their own."""
    if not all(one.has_own_axis for one in sources):
        return None
    return replace(sources[0], length=node.cost.shape[sources[0].axis], lookahead=lookahead)


def _transpose(node: Node, sources: Sequence[_Sequence]) -> _Sequence:
    (source,) = sources
    first, second = get_integer(node.arguments, "a") - 1, get_integer(node.arguments, "b") - 1
    return replace(source, axis={first: second, second: first}.get(source.axis, source.axis))


def _reshape(node: Node, sources: Sequence[_Sequence]) -> _Sequence | None:
    """Find the new axis that holds all positions. There is none if the new shape splits them."""
    (source,), shape = sources, node.cost.shape
    for axis, size in enumerate(shape):
        step, rest = divmod(source.stride, prod(shape[axis + 1 :]))
        if rest == 0 and size % (step * source.length) == 0:
            return replace(source, axis=axis, step=step)
    return None


_RULES: Final[Mapping[str, _Rule]] = {
    **dict.fromkeys(("ReLU", "LeakyReLU", "GELU", "FastGELU", "SiLU", "Tanh", "Sigmoid", "Add", "Sub", "Mul"), _keep),
    **dict.fromkeys(("Embedding", "PosEmbedding", "BatchNorm1d", "BatchNorm2d"), _keep),
    **dict.fromkeys(("Linear", "LayerNorm", "RMSNorm", "Rotary", "Softmax", "LogSoftmax"), _mix_along_dim),
    **dict.fromkeys(("SelfAttention", "Attention", "LSTM", "GRU"), _scan),
    **dict.fromkeys(("Conv1d", "Conv2d"), _convolve),
    **dict.fromkeys(("Flatten", "Reshape"), _reshape),
    "MatMul": _multiply_matrices,
    "MeanPool": _average,
    "Slice": _slice,
    "Concat": _concatenate,
    "Transpose": _transpose,
}
