"""Tests that a project's artefacts carry one spec, which all checks share."""

import pickle
import sys
from collections import Counter
from dataclasses import replace
from pathlib import Path

import pytest

from tests.kit.prediction_files import make_solution, write_data
from tests.kit.scoring.artefacts import SQUARE, evaluator
from tests.kit.scoring.holdout import holdout_evaluator
from zarathustra import create_competition
from zarathustra.core.findings import Rule
from zarathustra.formats import architecture, metadata, open_architecture
from zarathustra.formats.evaluators import evaluator as evaluators
from zarathustra.formats.evaluators import holdout
from zarathustra.formats.preprocessing import file as preprocessing
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.strict_json import parse_object
from zarathustra.sdk.projects import folder
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.publishing.checking import run_checks
from zarathustra.sdk.publishing.folders import load_project


async def test_checking_a_competition_parses_each_file_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    create_competition(tmp_path / "churn", write_data(tmp_path), solution=make_solution(4_000), deadline="30d")
    calls, linked = Counter(), folder.load_artefacts(tmp_path / "churn").metadata
    monkeypatch.setattr(folder, "link_preprocessing", lambda *_: linked)  # it parses a draft to write the final file

    def count_caller(raw: bytes, **limits: int) -> dict[str, object]:
        calls[sys._getframe(1).f_code.co_name] += 1
        return parse_object(raw, **limits)

    for module in (architecture, open_architecture, evaluators, holdout, preprocessing, metadata):
        monkeypatch.setattr(module, "parse_object", count_caller)
    report = await run_checks(load_project(tmp_path / "churn"), None, accepted={Rule.WEAK_BASELINE})
    assert "accepted" in str(report)
    parsers = ("parse_open_architecture", "parse_evaluator", "parse_preprocessing", "parse_metadata")
    assert dict(calls) == dict.fromkeys((*parsers, "is_open_architecture", "find_holdout"), 1)


def test_file_that_a_spec_lacks_stays_unknown_to_its_artefacts() -> None:
    artefacts = Artefacts.from_spec(ProjectSpec(architecture=SQUARE, evaluator=evaluator()), b"")
    with pytest.raises(RuntimeError, match="preprocessing"):
        _ = artefacts.spec.prediction_files


def test_cached_spec_is_not_part_of_the_artefacts_state() -> None:
    artefacts = Artefacts(SQUARE, b"", evaluator(), b"")
    assert artefacts.spec.evaluator is artefacts.spec.evaluator
    assert Artefacts(**vars(artefacts)) == pickle.loads(pickle.dumps(artefacts)) == artefacts  # noqa: S301


def test_artefacts_with_a_replaced_file_have_their_own_spec() -> None:
    artefacts = Artefacts(SQUARE, b"", evaluator(), b"")
    assert not artefacts.spec.is_competition
    assert replace(artefacts, evaluator=holdout_evaluator()).spec.is_competition
