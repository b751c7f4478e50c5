"""ONNX's recurrent layers: RNN, GRU and LSTM.

A layer becomes one op if the engine has its kind of cell. Any other, such as an LSTM with ReLU, is unrolled over time.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.arithmetic import (
    add,
    elementwise,
    greater,
    linear,
    multiply,
    subtract,
    to_value,
    where,
)
from zarathustra.converters.graph.builder import Array, Value, apply, require
from zarathustra.converters.graph.shaping import concatenate, take, transpose
from zarathustra.converters.onnx.ops.elementwise import convert_hard_sigmoid
from zarathustra.converters.onnx.ops.indexing import convert_gather
from zarathustra.converters.onnx.registry import Call, Tensor, converts
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import ARCHITECTURE_3

# The ONNX position of each of the engine's gates, and the only activations that the engine's ops have.
GATES: Final[Mapping[str, tuple[int, ...]]] = {"LSTM": (0, 2, 3, 1), "GRU": (1, 0, 2)}
ACTIVATIONS: Final[Mapping[str, list[str]]] = {
    "LSTM": ["Sigmoid", "Tanh", "Tanh"],
    "GRU": ["Sigmoid", "Tanh"],
    "RNN": ["Tanh"],
}
FUNCTIONS: Final[Mapping[str, Callable[[Value], Value]]] = {
    "Sigmoid": partial(elementwise, "Sigmoid"),
    "Tanh": partial(elementwise, "Tanh"),
    "Relu": partial(elementwise, "ReLU"),
    "HardSigmoid": convert_hard_sigmoid,
}
SATURATED: Final = 40  # the sigmoid of this is 1 in float32
NEEDS_STATE: Final = (
    f"an LSTM's last cell needs the op StatefulLSTM of {ARCHITECTURE_3}, which this project does not allow. "
    "Use a GRU, or pass on only the hidden state"
)
NEEDS_WHOLE_SEQUENCES: Final = "the last cell of a packed sequence is not supported. Use a GRU, or do not pack"


@dataclass(frozen=True)
class _Layer:
    """One direction of a recurrent layer. `biases` has those of the input and of the recurrence, or is empty."""

    op: str
    weight: Array
    recurrence: Array
    biases: Sequence[Array]
    activations: Sequence[str]
    is_linear_before_reset: bool


@converts("LSTM", "GRU", "RNN")
def convert_recurrence(
    x: Value,
    weight: Array,
    recurrence: Array,
    bias: Array | None = None,
    lengths: Tensor | None = None,
    *initial_states: Tensor | None,
    call: Call,
    **options: Any,
) -> list[Value | Invalid]:
    """Convert a recurrent node. Return the hidden states of all steps, the last one, and an LSTM's last cell."""
    direction, is_batch_first = options.pop("direction", "forward"), options.pop("layout", 0)
    require(all(map(_is_zero, initial_states[2:])), "peepholes are not supported")
    initial = [*initial_states, None, None][: 2 if call.op == "LSTM" else 1]
    if is_batch_first:
        x, initial = transpose(x, (1, 0, 2)), [None if one is None else transpose(one, (1, 0, 2)) for one in initial]
    (steps, rows, _), size = x.shape, recurrence.shape[-1]
    is_whole = lengths is None or (not isinstance(lengths, Value) and (lengths == steps).all())
    results = []
    for number, layer in enumerate(_read_layers(call.op, weight, recurrence, bias, options)):
        for row in range(rows):
            start = [_select_state(one, number, row, size) for one in initial]
            length = None if lengths is None or is_whole else take(to_value(lengths, x), [row])
            is_reversed = number == 1 or direction == "reverse"
            results.append(_read_sequence(layer, take(x, row, 1), start, length, call.ops, is_reversed=is_reversed))
    states, *finals = zip(*results, strict=False)  # a cell counts only if all directions have one
    y = concatenate([one.reshape((steps, 1, size)) for one in states], 1).reshape((steps, len(weight), rows, size))
    ends: list[Value | Invalid] = [Invalid(Reason.UNKNOWN_OP, NEEDS_STATE if is_whole else NEEDS_WHOLE_SEQUENCES)] * 2
    for position, parts in enumerate(finals):
        end = concatenate(parts, 0).reshape(y.shape[1:])
        ends[position] = transpose(end, (1, 0, 2)) if is_batch_first else end
    return [transpose(y, (2, 0, 1, 3)) if is_batch_first else y, *ends]


def _read_layers(
    op: str, weight: Array, recurrence: Array, bias: Array | None, options: Mapping[str, Any]
) -> list[_Layer]:
    """Return the layer of each direction."""
    for name, value in options.items():
        is_known = name in ("hidden_size", "linear_before_reset", "activations") or (name, value) == ("input_forget", 0)
        require(is_known, f"its attribute {name} is not supported")
    names, count = options.get("activations", 2 * ACTIVATIONS[op]), len(ACTIVATIONS[op])
    for name in names:
        require(name in FUNCTIONS, f"its activation {name} is not supported. Use one of {', '.join(FUNCTIONS)}")
    return [
        _Layer(
            op,
            weight[number],
            recurrence[number],
            () if bias is None else np.split(bias[number], 2),
            (2 * names)[number * count : (number + 1) * count],
            op != "GRU" or bool(options.get("linear_before_reset")),
        )
        for number in range(len(weight))
    ]


def _is_zero(tensor: Tensor | None) -> bool:
    return tensor is None or (not isinstance(tensor, Value) and not tensor.any())


def _select_state(states: Tensor | None, direction: int, row: int, size: int) -> Tensor:
    """Return one sequence's initial hidden state or cell, as 1 × size."""
    if isinstance(states, Value):
        return take(take(states, direction, 0), [row], 0)
    return np.zeros((1, size)) if states is None else states[direction, [row]]


def _read_sequence(
    layer: _Layer, x: Value, start: Sequence[Tensor], length: Value | None, ops: Collection[str], *, is_reversed: bool
) -> list[Value]:
    """Return a sequence's hidden states, which are 0 from `length` on, the last one, and the last cell if known."""
    steps = np.arange(x.shape[0])
    last = steps[-1:] if length is None else subtract(length, 1)
    backwards = steps[::-1] if length is None else subtract(last, steps)  # negative indices are those of the padding
    y, *cell = _run(layer, convert_gather(x, backwards) if is_reversed else x, start, ops)
    states, final = convert_gather(y, backwards) if is_reversed else y, convert_gather(y, last)
    if length is None:
        return [states, final, *cell]
    return [where(greater(length, steps[:, None]), states, 0), where(length, final, 0)]


def _run(layer: _Layer, x: Value, start: Sequence[Tensor], ops: Collection[str]) -> list[Value]:
    """Return the hidden states of all steps, and an LSTM's last cell unless the project's op drops it."""
    plain = "LSTM" if layer.op == "LSTM" else "GRU"
    op = f"Stateful{plain}" if f"Stateful{plain}" in ops else plain
    states = [] if all(map(_is_zero, start)) else [concatenate([to_value(one, x) for one in start], 0)]
    if layer.activations != ACTIVATIONS[layer.op] or not layer.is_linear_before_reset or (states and op == plain):
        return _unroll(layer, x, [to_value(one, x).reshape((one.size,)) for one in start])
    layer = _convert_to_gru(layer) if layer.op == "RNN" else layer
    names, gates = ("weight_ih_l0", "weight_hh_l0", "bias_ih_l0", "bias_hh_l0"), GATES[plain]
    stored = layer.weight, layer.recurrence, *layer.biases
    reordered = [np.concatenate([np.split(one, len(gates))[gate] for gate in gates]) for one in stored]
    sizes = {"input_size": x.shape[1], "hidden_size": layer.recurrence.shape[1]}
    y = apply(op, x, *states, tensors=dict(zip(names, reordered, strict=False)), bias=bool(layer.biases), **sizes)
    return [take(y, range(x.shape[0]), 0), take(y, [-1], 0)] if op == "StatefulLSTM" else [y]


def _convert_to_gru(layer: _Layer) -> _Layer:
    """Return a plain RNN as a GRU whose update gate is always 0, and whose reset gate is always 1."""
    size = len(layer.weight)
    stored = layer.weight, layer.recurrence, *(layer.biases or np.zeros((2, size)))
    weight, recurrence, *biases = (np.concatenate([0 * one, 0 * one, one]) for one in stored)
    biases[0][: 2 * size] = np.repeat([-SATURATED, SATURATED], size)
    return _Layer("GRU", weight, recurrence, biases, ACTIVATIONS["GRU"], is_linear_before_reset=True)


# --- unrolling ---


def _unroll(layer: _Layer, x: Value, state: list[Value]) -> list[Value]:
    """Compute a layer step by step, which takes about 15 nodes for each step."""
    projected, size, hidden = linear(x, layer.weight, *layer.biases[:1]), state[0].size, []
    for step in range(x.shape[0]):
        state = STEPS[layer.op](layer, take(projected, step, 0), *state)
        hidden.append(state[0])
    return [concatenate(hidden).reshape((len(hidden), size)), *(cell.reshape((1, size)) for cell in state[1:])]


def _recur(layer: _Layer, hidden: Value, units: range) -> Value:
    return linear(hidden, layer.recurrence[units], layer.biases[1][units] if layer.biases else None)


def _step_rnn(layer: _Layer, x: Value, hidden: Value) -> list[Value]:
    return [FUNCTIONS[layer.activations[0]](add(_recur(layer, hidden, range(x.size)), x))]


def _step_gru(layer: _Layer, x: Value, hidden: Value) -> list[Value]:
    (gate, squash), size = (FUNCTIONS[name] for name in layer.activations), hidden.size
    gated, fresh = range(2 * size), range(2 * size, 3 * size)
    gates = gate(add(take(x, gated), _recur(layer, hidden, gated)))
    update, reset = take(gates, gated[:size]), take(gates, gated[size:])
    if layer.is_linear_before_reset:
        past = multiply(reset, _recur(layer, hidden, fresh))
    else:
        past = _recur(layer, multiply(reset, hidden), fresh)
    candidate = squash(add(take(x, fresh), past))
    return [add(candidate, multiply(update, subtract(hidden, candidate)))]


def _step_lstm(layer: _Layer, x: Value, hidden: Value, cell: Value) -> list[Value]:
    (gate, squash_input, squash_cell), size = (FUNCTIONS[name] for name in layer.activations), hidden.size
    sums = add(_recur(layer, hidden, range(4 * size)), x)
    gates, candidate = gate(take(sums, range(3 * size))), squash_input(take(sums, range(3 * size, 4 * size)))
    input_gate, output_gate, forget_gate = (take(gates, units) for units in np.arange(3 * size).reshape(3, size))
    cell = add(multiply(forget_gate, cell), multiply(input_gate, candidate))
    return [multiply(output_gate, squash_cell(cell)), cell]


STEPS: Final[Mapping[str, Callable[..., list[Value]]]] = {"RNN": _step_rnn, "GRU": _step_gru, "LSTM": _step_lstm}
