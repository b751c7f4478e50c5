"""Ordinary calls return what they did in the last release, so that its users' scripts keep working."""

import json
from dataclasses import dataclass
from fnmatch import fnmatchcase

import pytest

from tests.kit.paths import ROOT
from tests.kit.recorded_calls import RECORD, find_differences, run_calls
from tests.kit.released_code import LAST_RELEASE

RELEASED = json.loads(RECORD.read_text())


@dataclass(frozen=True)
class Change:
    """An intended difference: each of these calls differs in a fact that matches one of these patterns."""

    why: str  # the changelog needs an entry too
    calls: tuple[str, ...]
    facts: tuple[str, ...]

    def covers(self, fact: str) -> bool:
        return any(fnmatchcase(fact, pattern) for pattern in self.facts)


def list_calls(fact: str, value: str) -> tuple[str, ...]:
    return tuple(call for call, facts in RELEASED["calls"].items() if facts.get(fact) == value)


EXCEPTIONS: dict[str, Change] = {
    "findings with rules": Change(
        "A folder's unpublished warnings now name their rules.",
        calls=("table_for_prediction_files", "module_without_a_hidden_class_on_a_network"),
        facts=("formats.creation-warnings",),
    ),
    "one deposit": Change(
        "a continuous project's pool defaults to its reward, so `terms.toml` leaves it out",
        calls=(
            "continuous_with_a_metric",
            "continuous_with_a_call_on_a_network",
            "continuous_with_the_owners_package",
            "command_for_a_continuous_project",
        ),
        facts=("terms.pool",),
    ),
    "the step test": Change(
        "a prize on RMSE or log loss has a rule against luck instead of a margin, and so guarantees half",
        calls=(
            "table_of_prices",
            "table_with_the_owners_model",
            "table_for_prediction_files",
            "table_with_a_kept_leak",
            "command_for_a_table",
        ),
        facts=("formats.evaluator", "*.margin", "*.guaranteed"),
    ),
    "wider clipping": Change(
        "the linear baseline no longer clips inputs that lie just outside their training range",
        calls=("table_of_prices", "table_with_the_owners_model"),
        facts=("scores.linear model", "terms.margin"),
    ),
    "compact bases": Change(
        "every module is an architecture/5, which the last release reads and scores alike",
        list_calls("formats.architecture", "architecture/4"),
        ("formats.architecture",),
    ),
    "one preprocessing format": Change(
        "every table has a preprocessing/3, which the last release reads",
        list_calls("formats.preprocessing", "preprocessing/2"),
        ("formats.preprocessing",),
    ),
}


@pytest.fixture(scope="module")
def results():
    return run_calls(ROOT)


@pytest.mark.parametrize("call", RELEASED["calls"])
def test_call_returns_what_it_did_in_the_last_release(call, results):
    differences = find_differences(RELEASED["calls"][call], results[call])
    changes = {name: change for name, change in EXCEPTIONS.items() if call in change.calls}

    intended = {fact for fact in differences for change in changes.values() if change.covers(fact)}
    assert {fact: text for fact, text in differences.items() if fact not in intended} == {}
    needless = [name for name, change in changes.items() if not any(map(change.covers, differences))]
    assert needless == []


def test_record_has_every_call_and_is_of_the_last_release(results):
    """If this fails, run `python -m tests.golden.make_released_calls`."""
    assert (RELEASED["release"], list(RELEASED["calls"])) == (LAST_RELEASE, list(results))
    assert {call for change in EXCEPTIONS.values() for call in change.calls} <= results.keys()


def test_changed_and_lost_facts_differ_but_new_and_rounded_ones_do_not():
    released = {"score": 0.5, "values": [1, 0], "labels": ["1"], "shape": [3, 8], "format": "evaluator/4", "file": True}
    rounded = released | {"score": 0.50001, "new": True}
    changed = {"score": 0.51, "values": [1.0, 0.0], "labels": ["spam"], "shape": [3, 8, 8], "format": "evaluator/9"}

    assert find_differences(released, rounded) == {}
    assert find_differences(released, changed).keys() == released.keys()
    assert find_differences(released, {"refused": "BAD_DATA"}) == {"failure": "BAD_DATA"}
    assert find_differences({"refused": "BAD_DATA"}, released).keys() == {"refused"}
