"""Tests for open architectures and for validating model files against them."""

import json
from dataclasses import replace
from typing import Any

import numpy as np
import pytest
from safetensors.numpy import save

from tests.kit.scoring.artefacts import (
    architecture,
    build_squares,
    data_evaluator,
    evaluator,
    node,
    python_data_evaluator,
    square_parameters,
)
from tests.kit.scoring.holdout import holdout_evaluator
from tests.kit.scoring.open_models import build_parabola, build_prices, build_stump, open_architecture
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Input, parse_architecture
from zarathustra.formats.model_file import encode_model, measure_usage, read_graph, read_model
from zarathustra.formats.open_architecture import parse_any_architecture, parse_open_architecture
from zarathustra.formats.opt_in import list_used_formats
from zarathustra.formats.python_evaluator import prepare_python
from zarathustra.formats.work import Effort, compute_work, prepare_evaluator

PROJECT = parse_open_architecture(open_architecture(Input("word", (1,), True, num_values=5)))
AFFINE = node("y", "Affine", "x", shape=[1], shift=False)


def build(*nodes: dict[str, Any], **tensors: Any) -> bytes:
    return encode_model(nodes, ["y"], {f"y.{name}": values for name, values in tensors.items()})


def embed(rows: int) -> bytes:
    return build(node("y", "Embedding", "word", num_embeddings=rows, embedding_dim=1), weight=np.ones((rows, 1), "f4"))


@pytest.mark.parametrize(
    ("raw", "reason"),
    [
        (square_parameters(), Reason.BAD_HEADER),
        (save({}, {"graph": "{}", "more": ""}), Reason.BAD_HEADER),
        (save({}, {"graph": "[]"}), Reason.BAD_JSON),
        (build(node("y", "ReLU", "x", bad=1)), Reason.UNKNOWN_OP),  # as on a release that lacks the op
        (build(node("dead", "Log", "x"), node("y", "Log", "x")), Reason.BAD_GRAPH),
        (build(node("y", "Log", "other")), Reason.BAD_GRAPH),
        (embed(5), Reason.BAD_SHAPE),  # the output is 1 × 1
        (build(AFFINE), Reason.BAD_SHAPE),
        (build(AFFINE, scale=np.ones(1, "i4")), Reason.BAD_SHAPE),
        (build(AFFINE, scale=np.full(1, np.inf, "f4")), Reason.NOT_FINITE),
    ],
    ids=lambda value: "file" if isinstance(value, bytes) else None,  # safetensors writes metadata in random order
)
def test_invalid_model_file_is_rejected(raw: bytes, reason: Reason) -> None:
    with pytest.raises(Invalid) as caught:
        read_model(PROJECT, raw)
    assert caught.value.reason is reason


def test_embedding_needs_a_row_for_every_possible_input_value() -> None:
    project = replace(PROJECT, output_specs=(replace(PROJECT.output_specs[0], shape=(1, 1)),))
    read_model(project, embed(5))
    with pytest.raises(Invalid, match="fewer rows"):
        read_model(project, embed(4))


def test_tree_that_reads_a_nonexistent_feature_is_rejected() -> None:
    graph, tensors = read_model(PROJECT, build_stump())
    nodes = [node("forest", "Trees", "x", **graph.nodes[0].arguments)]
    with pytest.raises(Invalid) as caught:
        read_model(
            PROJECT, encode_model(nodes, ["forest"], tensors | {"forest.feature": tensors["forest.feature"] + 1})
        )
    assert caught.value.reason is Reason.BAD_GRAPH


def test_outputs_must_match_the_project_output_ids_in_order() -> None:
    project = replace(PROJECT, output_specs=(*PROJECT.output_specs, replace(PROJECT.output_specs[0], id="z")))
    nodes = [node("y", "Log", "x"), node("z", "FillNaN", "x")]
    read_model(project, encode_model(nodes, ["y", "z"], {}))
    with pytest.raises(Invalid, match="the project's ids"):
        read_model(project, encode_model(nodes, ["z", "y"], {}))


def test_model_ceilings_are_inclusive() -> None:
    raw = build_parabola()
    usage = measure_usage(PROJECT, raw)
    tight = replace(PROJECT, max_bytes=len(raw), max_work=usage.work)
    read_model(tight, raw)
    for name in ("max_bytes", "max_work"):
        with pytest.raises(Invalid, match=name):
            read_model(replace(tight, **{name: getattr(tight, name) - 1}), raw)


@pytest.mark.parametrize("batch_size", [1, 100, 256])
@pytest.mark.parametrize("width", [1, 3_000, 60_000])
def test_model_at_the_ceiling_never_exceeds_the_project_work_estimate(batch_size: int, width: int) -> None:
    nodes = [node("wide", "Linear", "x", in_features=1, out_features=width)]
    nodes.append(node("y", "Linear", "wide", in_features=width, out_features=1))
    project = replace(PROJECT, ops=frozenset({"Linear"}), batch_size=batch_size, max_work=10**12)
    graph = read_graph(project, build(*nodes))
    project = replace(project, max_work=project.compute_sample_work(graph))
    for effort in (Effort(samples, 16, calls=calls) for samples in (1, 101, 257, 5_000) for calls in (1, 64)):
        assert compute_work(graph, effort) <= compute_work(project, effort)


@pytest.mark.parametrize(
    "change",
    [
        {"engine": "exact"},
        {"ops": ["Loop"]},
        {"max_work": True},
        {"max_bytes": 2**30},
        {"inputs": [{"id": "x", "shape": [1], "dtype": "int64"}]},
        {"outputs": [{"id": "x", "shape": [1]}]},
        {"outputs": [{"id": "y", "shape": [1], "scale": 0}]},
        {"base": {"cid": "bafk", "nodes": ["y"]}},
    ],
)
def test_invalid_open_architecture_is_rejected_and_still_requires_opt_in(change: dict[str, object]) -> None:
    raw = json.dumps(json.loads(open_architecture()) | change).encode()
    with pytest.raises(Invalid):
        parse_any_architecture(raw)
    assert "architecture/2" in list_used_formats(raw, evaluator())


def test_fixed_architecture_rejects_an_op_of_open_architectures() -> None:
    with pytest.raises(Invalid) as caught:
        parse_architecture(architecture([node("y", "Log", "x")]).replace(b'"exact"', b'"float32"'))
    assert caught.value.reason is Reason.UNKNOWN_OP


def test_open_architecture_scored_on_public_rows_is_rejected() -> None:
    project, rows = parse_any_architecture(open_architecture()), build_squares()
    with pytest.raises(Invalid, match="memorize"):
        prepare_evaluator(project, data_evaluator(rows), rows, 16)
    with pytest.raises(Invalid, match="memorize"):
        prepare_python(project, python_data_evaluator(rows), rows, 16)


@pytest.mark.parametrize(("name", "value"), [("x", np.inf), ("y", np.nan)])
def test_infinite_input_or_missing_label_is_rejected(name: str, value: float) -> None:
    rows = build_prices()
    rows[name][1] = value
    with pytest.raises(Invalid) as caught:
        prepare_evaluator(parse_any_architecture(open_architecture()), holdout_evaluator(), save(rows), 32)
    assert caught.value.reason is Reason.BAD_DATA
