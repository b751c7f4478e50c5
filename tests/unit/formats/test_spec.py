"""Tests that a `ProjectSpec` tells a project's kind, and that a bad or missing file fails only where it is needed."""

import json

import pytest

from tests.kit.scoring.artefacts import (
    PINNED_SQUARE,
    PYTHON_EVALUATOR,
    SQUARE,
    build_squares,
    data_evaluator,
    evaluator,
)
from tests.kit.scoring.holdout import holdout_evaluator
from zarathustra.core.errors import Invalid
from zarathustra.formats.measures import describe_evaluator
from zarathustra.formats.open_architecture import Output, encode_open_architecture
from zarathustra.formats.preprocessing import (
    PredictionFiles,
    RawColumn,
    RawPreprocessing,
    Target,
    encode_preprocessing,
)
from zarathustra.formats.spec import ProjectSpec
from zarathustra.store.unixfs import compute_cid

OPEN = encode_open_architecture(ProjectSpec(architecture=SQUARE).architecture.inputs, [Output("y", (1,), 50.0)])
TABLE = encode_preprocessing(RawPreprocessing((RawColumn("size"),), Target("price")))
PREDICTIONS = encode_preprocessing(PredictionFiles("id", Target("price"), compute_cid(b"id,price")))
ROWS = build_squares()
ON_ROWS = json.dumps(
    {key: one for key, one in json.loads(data_evaluator(ROWS, metric="mse")).items() if key != "samples"}
).encode()
MALFORMED = b"{"


@pytest.mark.parametrize(
    ("architecture", "preprocessing", "is_open", "is_predictions"),
    [
        (SQUARE, b"", False, False),
        (OPEN, TABLE, True, False),
        (OPEN, PREDICTIONS, True, True),
        (OPEN, MALFORMED, True, False),
    ],
    ids=["weights", "model", "predictions", "malformed"],
)
def test_files_tell_the_kind_of_entry(architecture, preprocessing, is_open, is_predictions) -> None:
    spec = ProjectSpec(architecture=architecture, preprocessing=preprocessing)
    assert (spec.has_open_architecture, spec.prediction_files is not None) == (is_open, is_predictions)


def test_evaluator_alone_tells_a_competition_and_python_code() -> None:
    specs = [ProjectSpec(evaluator=raw) for raw in (evaluator(), holdout_evaluator(), PYTHON_EVALUATOR, MALFORMED)]
    assert [spec.is_competition for spec in specs] == [False, True, False, False]
    assert [spec.has_python_evaluator for spec in specs] == [False, False, True, False]


@pytest.mark.parametrize("name", ["prediction_files", "attachments", "measure"])
def test_file_that_was_not_fetched_is_not_taken_for_absent(name: str) -> None:
    with pytest.raises(RuntimeError, match="without the project's preprocessing file"):
        getattr(ProjectSpec(architecture=OPEN, evaluator=holdout_evaluator()), name)


@pytest.mark.parametrize("name", ["architecture", "preprocessing", "metadata"])
def test_malformed_file_fails_only_where_it_is_used(name: str) -> None:
    files = {"architecture": OPEN, "evaluator": holdout_evaluator(), "preprocessing": TABLE}
    spec = ProjectSpec(**files | {name: MALFORMED})
    assert (spec.is_competition, spec.measure.name) == (True, "RMSE")
    with pytest.raises(Invalid):
        getattr(spec, name)


@pytest.mark.parametrize("architecture", [SQUARE, PINNED_SQUARE, OPEN], ids=["exact", "cpu", "open"])
@pytest.mark.parametrize("raw", [ON_ROWS, holdout_evaluator(), PYTHON_EVALUATOR], ids=["rows", "holdout", "python"])
def test_measure_is_the_one_that_training_scripts_compute(architecture: bytes, raw: bytes) -> None:
    spec = ProjectSpec(architecture=architecture, evaluator=raw, preprocessing=TABLE)
    assert spec.measure == describe_evaluator(raw, TABLE, architecture)


def test_extended_spec_keeps_its_files_and_their_parsed_forms() -> None:
    first = ProjectSpec(architecture=OPEN)
    parsed, second = first.architecture, first.extend(architecture=SQUARE, preprocessing=PREDICTIONS)
    assert second.architecture is parsed
    assert (first.files, second.files) == ({"architecture": OPEN}, {"architecture": OPEN, "preprocessing": PREDICTIONS})


def test_rounds_share_the_rows_of_a_small_data_set() -> None:
    spec = ProjectSpec(architecture=SQUARE, evaluator=ON_ROWS)
    assert [spec.load_evaluator(ROWS, rounds).samples for rounds in (25, 50)] == [200, 100]
