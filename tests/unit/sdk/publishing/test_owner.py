"""Tests for the checks that reject an unusable project before its owner pays to publish it."""

from dataclasses import replace

import numpy as np
import pytest
from safetensors.numpy import save

from tests.kit.paths import ROOT
from tests.kit.scoring.adapters import ADAPTED, BASE, build_adapter
from tests.kit.scoring.artefacts import SQUARE_ROWS, build_squares, data_evaluator, python_data_evaluator
from tests.kit.scoring.languages import language_job
from tests.kit.simnet.projects import ARTEFACTS
from zarathustra.core.errors import Invalid
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.publishing.owner import check_artefacts, check_engine_rounding
from zarathustra.store.unixfs import compute_cid

DATA = build_squares()
ADAPTER = replace(ARTEFACTS, architecture=ADAPTED, parameters=build_adapter(0.5), base=BASE)
CLASSES = np.arange(SQUARE_ROWS, dtype=np.uint8) % 2


def classify(classes: object) -> Artefacts:
    data = build_squares(y=classes)
    return replace(ARTEFACTS, evaluator=data_evaluator(data, metric="accuracy"), data=data)


def test_files_referenced_by_the_project_are_accepted() -> None:
    check_artefacts(ADAPTER, rounds=16)
    check_artefacts(replace(ARTEFACTS, evaluator=data_evaluator(DATA), data=DATA), rounds=16)
    check_artefacts(replace(ARTEFACTS, evaluator=python_data_evaluator(DATA), data=DATA), rounds=16)
    check_artefacts(classify(CLASSES), rounds=16)


@pytest.mark.parametrize(
    "artefacts",
    [
        replace(ARTEFACTS, data=DATA),
        replace(ARTEFACTS, evaluator=data_evaluator(DATA)),
        replace(ARTEFACTS, evaluator=data_evaluator(DATA + b" "), data=DATA),
        replace(ARTEFACTS, evaluator=python_data_evaluator(DATA + b" "), data=DATA),
        replace(ARTEFACTS, evaluator=b"def evaluate(model, rng): ...", data=DATA),
        replace(ARTEFACTS, base=BASE),
        replace(ADAPTER, base=b""),
        replace(ADAPTER, base=BASE + b" "),
        classify(np.where(np.arange(SQUARE_ROWS) == 1_234, 2, CLASSES)),
        classify(np.where(np.arange(SQUARE_ROWS) == 1_234, 0.5, CLASSES).astype(np.float32)),
    ],
    ids=[
        "not_named",
        "missing",
        "another",
        "another_for_python",
        "python",
        "base_not_named",
        "base_missing",
        "another_base",
        "one_row_without_class",
        "one_row_between_classes",
    ],
)
def test_mismatched_referenced_file_is_rejected(artefacts: Artefacts) -> None:
    with pytest.raises(Invalid, match=r"^bad_data:"):
        check_artefacts(artefacts, rounds=16)


def test_causal_model_on_the_exact_engine_is_rejected_with_a_fix() -> None:
    language = (ROOT / "examples" / "language" / "architecture.json").read_bytes()
    with pytest.raises(Invalid, match=r'see later tokens.*set "engine": "float32".*node=block1_mixed'):
        check_artefacts(replace(ARTEFACTS, architecture=language.replace(b'"float32"', b'"exact"')), rounds=16)


def test_language_model_that_can_look_ahead_is_rejected_in_an_older_format_too() -> None:
    job = language_job()
    model = job.architecture.replace(b'"exact"', b'"float32"').replace(b'"causal": true', b'"causal": false')
    evaluator = job.evaluator.replace(b"bafk", compute_cid(job.data).encode())
    with pytest.raises(Invalid, match=r"node 'mixed' \(Attention\) is not provably causal"):
        check_artefacts(Artefacts(model, job.parameters, evaluator, ARTEFACTS.metadata, job.data), rounds=16)


def test_engine_warning_for_an_unscaled_table_suggests_a_fix() -> None:
    table = replace(ARTEFACTS, data=save({"x": np.float32([[600_000, 0.1]])}))
    assert "use the engine float32" in check_engine_rounding(table)
    assert check_engine_rounding(replace(ARTEFACTS, data=DATA)) == check_engine_rounding(ARTEFACTS) == ""
