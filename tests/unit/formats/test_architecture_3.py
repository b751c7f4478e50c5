"""Tests for `architecture/3`: which projects get it, and the shapes and arguments of its ops."""

import json
from dataclasses import replace
from typing import Any

import pytest

from tests.kit.scoring.artefacts import node
from zarathustra.authoring.templates.ceilings import describe_open_architecture, upgrade_ops
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import FLOAT32
from zarathustra.formats.nodes import GraphRules, Input, parse_nodes
from zarathustra.formats.open_architecture import Output, encode_open_architecture, parse_open_architecture
from zarathustra.formats.ops.open_ops import ARCHITECTURE_2_OPS, ARCHITECTURE_3_OPERATIONS, OPEN_OPERATIONS

ENDS = [Input("x", (3,), False)], [Output("y", (1,))]
WINDOW = {"kernel": [3], "stride": [2], "before": [2], "after": [0]}
CONV = {**WINDOW, "dilation": [4], "in_channels": 4, "out_channels": 6}
HIDDEN = {"input_size": 20, "hidden_size": 5}


def test_new_project_allows_all_ops() -> None:
    raw = describe_open_architecture(*ENDS)

    assert json.loads(raw)["format"] == "architecture/3"
    assert parse_open_architecture(raw).ops == frozenset(OPEN_OPERATIONS)


@pytest.mark.parametrize("op", ARCHITECTURE_3_OPERATIONS)
def test_architecture_2_cannot_list_a_later_op(op: str) -> None:
    """Release 0.3.0 rejects such a project, so this one must too."""
    raw = encode_open_architecture(*ENDS, ops=["Linear", op]).replace(b"architecture/3", b"architecture/2")

    with pytest.raises(Invalid, match="needs architecture/3") as caught:
        parse_open_architecture(raw)
    assert caught.value.reason is Reason.UNKNOWN_OP


def test_next_round_gets_later_ops_only_where_they_are_allowed() -> None:
    full, restricted = (encode_open_architecture(*ENDS, ops=ops) for ops in (ARCHITECTURE_2_OPS, ["Linear"]))

    assert upgrade_ops(full) == encode_open_architecture(*ENDS)
    assert upgrade_ops(restricted) == restricted


def test_next_round_changes_nothing_but_the_ops() -> None:
    raw = encode_open_architecture(*ENDS, max_bytes=999, max_work=9999, ops=ARCHITECTURE_2_OPS, batch_size=8)
    raw = raw.replace(b'"float32"', b'"float32-large"')

    upgraded = parse_open_architecture(upgrade_ops(raw))
    assert upgraded == replace(parse_open_architecture(raw), ops=frozenset(OPEN_OPERATIONS))


@pytest.mark.parametrize(
    ("shape", "millions"), [((9,), 50), ((32,), 128), ((1600,), 400), ((2, 8), 200), ((100, 16), 400)]
)
def test_default_work_ceiling_grows_with_the_input(shape: tuple[int, ...], millions: int) -> None:
    raw = describe_open_architecture([Input("x", shape, False)], ENDS[1])

    assert parse_open_architecture(raw).max_work == millions * 10**6


def measure(op: str, sources: str, arguments: dict[str, Any]) -> tuple[int, ...]:
    shapes = {"x": (4, 20), "row": (20,), "image": (4, 3, 20), "h": (1, 5), "hc": (2, 5)}
    inputs = tuple(Input(name, shape, False) for name, shape in shapes.items())
    (parsed,) = parse_nodes(
        [node("y", op, *sources.split(), **arguments)], inputs, GraphRules(FLOAT32, OPEN_OPERATIONS, 1)
    )
    return parsed.cost.shape


@pytest.mark.parametrize(
    ("op", "sources", "arguments", "shape"),
    [
        ("Conv", "x", CONV, (6, 7)),
        ("MaxPool", "x", WINDOW, (4, 10)),
        ("StatefulGRU", "x", HIDDEN, (4, 5)),
        ("StatefulGRU", "x h", HIDDEN, (4, 5)),
        ("StatefulLSTM", "x hc", HIDDEN, (5, 5)),
    ],
)
def test_output_shape(op: str, sources: str, arguments: dict[str, Any], shape: tuple[int, ...]) -> None:
    assert measure(op, sources, arguments) == shape


@pytest.mark.parametrize(
    ("op", "sources", "arguments", "reason"),
    [
        *(("Conv", "x", CONV | {"kernel": bad}, Reason.BAD_ARGUMENT) for bad in (3, [], [0], [True], [3.0], [1] * 3)),
        ("Conv", "x", CONV | {"before": [-1]}, Reason.BAD_ARGUMENT),
        ("Conv", "x", CONV | {"dilation": [65_537]}, Reason.BAD_ARGUMENT),
        ("Conv", "x", CONV | {"kernel": [3, 3]}, Reason.BAD_SHAPE),
        ("Conv", "x", CONV | {"dilation": [11]}, Reason.BAD_SHAPE),
        ("Conv", "x", CONV | {"groups": 4}, Reason.BAD_SHAPE),
        ("Conv", "x", CONV | {"after": [9999]}, Reason.TOO_EXPENSIVE),
        ("Conv", "image", CONV, Reason.BAD_SHAPE),
        ("MaxPool", "row", WINDOW, Reason.BAD_SHAPE),
        ("MaxPool", "x", WINDOW | {"before": [3]}, Reason.BAD_SHAPE),
        ("StatefulGRU", "x hc", HIDDEN, Reason.BAD_SHAPE),
        ("StatefulLSTM", "x h", HIDDEN, Reason.BAD_SHAPE),
        ("StatefulLSTM", "x hc hc", HIDDEN, Reason.BAD_GRAPH),
    ],
)
def test_invalid_node_is_rejected(op: str, sources: str, arguments: dict[str, Any], reason: Reason) -> None:
    with pytest.raises(Invalid) as caught:
        measure(op, sources, arguments)
    assert caught.value.reason is reason
