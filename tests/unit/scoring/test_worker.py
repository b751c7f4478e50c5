"""Tests for the worker's responses, run outside the sandbox, and for scoring adapters on a base model."""

import json
from collections.abc import Mapping
from dataclasses import replace
from io import BytesIO
from typing import Any

import numpy as np
import pytest
from safetensors.numpy import save

from tests.kit.scoring.adapters import adapter_job, build_adapter, freeze
from tests.kit.scoring.artefacts import (
    PYTHON_EVALUATOR,
    SEED,
    SQUARE,
    architecture,
    constant_parameters,
    node,
    square_job,
)
from tests.kit.scoring.engines import score_job
from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import ENGINES, parse_architecture
from zarathustra.formats.python_evaluator import PythonEvaluator
from zarathustra.legacy.torch_engine.warmup import build_every_op, build_every_op_evaluator, build_tensors
from zarathustra.legacy.torch_engine.worker import explain
from zarathustra.scoring.dispatcher import Dispatcher
from zarathustra.scoring.jobs import (
    Question,
    ScoringJob,
    encode_error_response,
    encode_evaluator_settings,
    encode_run,
    encode_worker_request,
)
from zarathustra.scoring.owner_code.arrays import encode_arrays, parse_arrays
from zarathustra.scoring.owner_code.messages import Kind
from zarathustra.scoring.worker import ENGINE

TOKENS = architecture(
    [node("e", "Embedding", "x", num_embeddings=4, embedding_dim=1), node("y", "Flatten", "e")],
    inputs=[{"id": "x", "shape": [1], "dtype": "int64"}],
)


def ask(dispatcher: Dispatcher, question: Question) -> bytes:
    return dispatcher.answer(BytesIO(b"".join(encode_worker_request(question))).read)


def test_job_with_a_declarative_evaluator_returns_the_scored_run() -> None:
    job = square_job()
    assert ask(Dispatcher(ENGINE), job) == encode_run(score_job(job))
    assert ask(Dispatcher(ENGINE), replace(job, parameters=b"")) == encode_error_response(Reason.BAD_HEADER)


def test_python_evaluator_can_call_the_model_until_the_next_job() -> None:
    dispatcher, job = Dispatcher(ENGINE), replace(square_job(), evaluator=PYTHON_EVALUATOR)
    call = encode_arrays(bytes([Kind.CALL, 0]), [np.full((256 * 16, 1), 2.0)])
    assert dispatcher.answer_call(call) == encode_error_response(Reason.CRASH)  # there is no model yet
    assert ask(dispatcher, job) == encode_evaluator_settings(PythonEvaluator(256, 4.0))
    (output,) = parse_arrays(dispatcher.answer_call(call), 1)
    assert output.tolist() == [[4.0]] * 256 * 16
    assert dispatcher.answer_call(call) == encode_error_response(Reason.TOO_EXPENSIVE)
    ask(dispatcher, square_job())
    assert dispatcher.answer_call(call) == encode_error_response(Reason.CRASH)


def test_index_of_a_nonexistent_row_is_out_of_range() -> None:
    dispatcher = Dispatcher(ENGINE)
    parameters = constant_parameters(TOKENS, 1.0)
    assert ask(dispatcher, ScoringJob(TOKENS, PYTHON_EVALUATOR, parameters, 16, SEED)) == encode_evaluator_settings(
        PythonEvaluator(256, 4.0)
    )
    for index in (4, -1):
        call = encode_arrays(bytes([Kind.CALL, 0]), [np.array([[index]])])
        assert dispatcher.answer_call(call) == encode_error_response(Reason.OUT_OF_RANGE)


@pytest.mark.parametrize(
    ("error", "reason"),
    [
        (MemoryError(), Reason.MEMORY),
        (RuntimeError("DefaultCPUAllocator: can't allocate memory"), Reason.MEMORY),
        (RuntimeError("shapes differ"), Reason.CRASH),
    ],
)
def test_library_error_is_classified_as_out_of_memory_or_crash(error: Exception, reason: Reason) -> None:
    assert explain(error) is reason


def test_gpu_model_requires_a_gpu() -> None:
    document = json.loads(SQUARE) | {"engine": "cuda"}
    with pytest.raises(Invalid, match=r"^no_gpu:"):
        score_job(replace(square_job(), architecture=json.dumps(document).encode()))


def test_all_ops_architecture_declares_the_requested_engine() -> None:
    assert [parse_architecture(build_every_op(engine)).engine for engine in ENGINES] == [*ENGINES]


def test_more_complete_adapter_scores_higher_in_every_round() -> None:
    none, half, all_of_it = (score_job(adapter_job(share)).scores for share in (0.0, 0.5, 1.0))
    assert all(low < middle < high for low, middle, high in zip(none, half, all_of_it, strict=True))
    assert min(all_of_it) > 990_000


def test_op_scores_the_same_with_base_weights_as_with_submitted_weights() -> None:
    raw = build_every_op()
    whole = parse_architecture(raw)
    tensors = build_tensors(whole)
    frozen = [node.id for node in whole.nodes if node.cost.tensors][::2]

    def pick(names: Mapping[str, Any]) -> bytes:
        return save({name: tensors[name] for name in names})

    base = pick(parse_architecture(freeze(raw, b"", *frozen)).base_tensors)
    split = freeze(raw, base, *frozen)
    job = ScoringJob(raw, build_every_op_evaluator(), pick(whole.tensors), 16, SEED)
    adapted = replace(job, architecture=split, parameters=pick(parse_architecture(split).tensors), base=base)
    assert score_job(adapted).scores == score_job(job).scores


@pytest.mark.parametrize(
    ("base", "reason"),
    [
        (b"", Reason.BAD_DATA),
        (build_adapter(1.0), Reason.BAD_DATA),
        (bytes(MAX_DATA_BYTES), Reason.BAD_DATA),
        (bytes(MAX_DATA_BYTES + 1), Reason.OVERSIZE),
    ],
    ids=["missing", "other tensors", "largest", "too large"],
)
def test_mismatched_base_is_rejected(base: bytes, reason: Reason) -> None:
    with pytest.raises(Invalid, match=f"^{reason.code}:"):
        score_job(replace(adapter_job(1.0), base=base))
