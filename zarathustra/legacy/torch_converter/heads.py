"""Converts per-head attention tensors to the flat sequences that the ops take, and rotary embeddings (RoPE)."""

from math import prod
from typing import Final

import torch
from torch import Tensor

from zarathustra.formats.ops.operations import OPERATIONS
from zarathustra.legacy.torch_converter.draft import Draft, Value

MAX_BASE: Final = 1e9  # the largest base that the op Rotary allows
MAX_PARTS: Final = OPERATIONS["Concat"].max_inputs
ANGLE_ERROR: Final = 4e-7  # tolerance per position, because libraries compute angles in float32
PAIRS: Final = 16  # pairs in the Rotary that generates one frequency; with MAX_BASE, the slowest is 4e-9


def find_sequence(draft: Draft, value: Value) -> str:
    """Return the id of the node that holds a per-head tensor (heads, length, size) as (length, heads · size).

    If neighbouring heads are copies, as in grouped-query attention, the sequence contains each only once.
    """
    node, places = value.origin.node, value.origin.places
    copies = int((places[0, :, 0, 0] == places[0, 0, 0, 0]).sum())
    distinct = places[:, ::copies]
    if node in draft.shapes and torch.equal(distinct.repeat_interleave(copies, 1), places):
        shape = draft.shapes[node]
        everything = torch.arange(prod(shape)).reshape(shape)
        if torch.equal(distinct, everything):
            return draft.sequences.get(node) or _join_heads(draft, node, shape[1:])
        if columns := _slice_columns(draft, node, everything, distinct.transpose(1, 2).flatten(2)):
            return columns
    return _join_heads(draft, value.id, value.shape)


def _join_heads(draft: Draft, source: str, shape: tuple[int, ...]) -> str:
    heads, length, size = shape
    joined = draft.add("Transpose", [source], {"a": 1, "b": 2}, {})
    return draft.reshape(joined, (length, heads, size), (length, heads * size))


def _slice_columns(draft: Draft, node: str, everything: Tensor, wanted: Tensor) -> str | None:
    """Add a Slice that selects `wanted` from a node's output, as for a fused QKV projection, and return its id.

    Returns None unless `wanted` is a contiguous range of the output's columns.
    """
    samples, length, width = wanted.shape
    if everything.numel() % (samples * length):
        return None
    rows, start = everything.reshape(samples, length, -1), int(wanted[0, 0, 0])
    if not torch.equal(rows[..., start : start + width], wanted):
        return None
    sequence = draft.reshape(node, everything.shape[1:], rows.shape[1:])
    if width == rows.shape[2]:
        return sequence
    return draft.add("Slice", [sequence], {"dim": 2, "start": start, "stop": start + width}, {})


def add_rotation(draft: Draft, result: Tensor, value: Value, cosines: Tensor, sines: Tensor) -> str | None:
    """Append a rotary embedding with these cosine and sine tables. Return None if the tables are not a RoPE.

    Geometric frequencies become one Rotary node. Rescaled ones, as in Llama 3 and YaRN, become matrix products.
    """
    if result.dim() != 4 or result.shape[3] < 4 or result.shape[2] < 2 or result.shape != value.example.shape:
        return None
    heads, length, size = value.shape
    tables = torch.complex(cosines.double(), sines.double()).expand_as(result)
    frequencies, gain = tables[0, 0, 1, : size // 2].angle(), float(tables[0, 0, 0, 0].real)
    if not (frequencies > 0).all() or not _is_rotation(tables, frequencies.clamp(max=1), gain):
        return None

    source = find_sequence(draft, value)
    if base := _find_rotary_base(tables, float(frequencies[-1])):
        sequence = draft.add("Rotary", [source], {"size": size, "base": base}, {})
    else:
        key = length, gain, *frequencies.tolist()
        if key not in draft.rotations:
            draft.rotations[key] = _add_rotation_matrices(draft, source, length, frequencies.tolist(), gain)
        sequence = _rotate_feature_pairs(draft, source, value.shape, draft.rotations[key])
    parted = draft.reshape(sequence, (length, heads * size), (length, heads, size))
    identifier = draft.add("Transpose", [parted], {"a": 1, "b": 2}, {})
    draft.sequences[identifier] = sequence
    return identifier


def _is_rotation(tables: Tensor, frequencies: Tensor, gain: float) -> bool:
    """Return whether complex cos/sin tables are a rotary embedding with these frequencies, scaled by `gain`."""
    length = tables.shape[2]
    angles = torch.arange(length)[:, None] * frequencies.repeat(2)
    return bool((tables - gain * torch.exp(1j * angles)).abs().max() <= ANGLE_ERROR * (length + 2))


def _find_rotary_base(tables: Tensor, slowest: float) -> float | None:
    """Recover a rotary embedding's frequency base from its cos/sin tables, rounded if possible; None if none fits."""
    size = tables.shape[3]
    exponents = -2 / size * torch.arange(size // 2, dtype=torch.float64)
    bases = (float(f"{slowest ** (-size / (size - 2)):.{digits}g}") for digits in (4, 9))
    return next((base for base in bases if 1 <= base <= MAX_BASE and _is_rotation(tables, base**exponents, 1.0)), None)


def _add_rotation_matrices(draft: Draft, sequence: str, length: int, frequencies: list[float], gain: float) -> str:
    """Append a 2 × 2 rotation matrix for each position and frequency. Return the id of (length, pairs, 2, 2).

    Constant cos/sin tables would count as trainable parameters, so the graph computes the matrices instead. For each
    frequency, a Rotary node rotates two unit vectors, with its base chosen so that its last feature pair turns at that
    frequency. The rotated pairs form the matrix.
    """
    column = draft.add("Slice", [sequence], {"dim": 2, "stop": 1}, {})
    zero = draft.add("Sub", [column, column], {}, {})
    one = draft.add("Softmax", [zero], {"dim": 2}, {})
    if gain != 1:
        arguments = {"in_features": 1, "out_features": 1, "bias": False}
        one = draft.add("Linear", [one], arguments, {"weight": torch.tensor([[gain]])})
    ones, zeros = (_concatenate(draft, [part] * PAIRS) for part in (one, zero))
    units = _concatenate(draft, [ones, zeros, zeros, ones])

    matrices = []
    for frequency in frequencies:
        base = min(max(frequency ** (-PAIRS / (PAIRS - 1)), 1.0), MAX_BASE)
        turned = draft.add("Rotary", [units], {"size": 2 * PAIRS, "base": base}, {})
        last_pair = {"dim": 2, "start": PAIRS - 1, "stop": 4 * PAIRS, "step": PAIRS}  # cos, sin, −sin, cos
        matrices.append(draft.add("Slice", [turned], last_pair, {}))
    shape = (length, len(frequencies), 2, 2)
    transposed = draft.reshape(_concatenate(draft, matrices), (length, prod(shape[1:])), shape)
    return draft.add("Transpose", [transposed], {"a": 3, "b": 4}, {})


def _concatenate(draft: Draft, parts: list[str]) -> str:
    while len(parts) > 1:
        parts = [draft.add("Concat", parts[:MAX_PARTS], {"dim": 2}, {}), *parts[MAX_PARTS:]]
    return parts[0]


def _rotate_feature_pairs(draft: Draft, sequence: str, shape: tuple[int, ...], matrices: str) -> str:
    """Apply a rotary embedding: rotate features i and i + size / 2 of each head by their position's matrix i."""
    heads, length, size = shape
    flat, halves = (length, heads * size), (length, heads, 2, size // 2)
    pairs = draft.add("Transpose", [draft.reshape(sequence, flat, halves)], {"a": 2, "b": 4}, {})
    turned = draft.add("MatMul", [matrices, pairs], {}, {})
    return draft.reshape(draft.add("Transpose", [turned], {"a": 2, "b": 4}, {}), halves, flat)
