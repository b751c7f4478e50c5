"""Advice in messages serves callers of the Python API as it is written."""

import inspect
import re
from pathlib import Path

import pytest

import zarathustra

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")

OWNERS = {
    "account": zarathustra.Zarathustra,
    "project": zarathustra.ProjectHandle,
    "submission": zarathustra.SubmissionHandle,
}


def test_advice_names_only_calls_and_arguments_that_exist():
    source = "".join(path.read_text() for path in Path(zarathustra.__file__).parent.rglob("*.py"))
    calls = set(re.findall(r"\(`(account|project|submission)\.(\w+)\(([^`]*)\)` in Python\)", source))
    assert len(calls) > 10
    for owner, name, arguments in calls:
        parameters = inspect.signature(getattr(OWNERS[owner], name)).parameters
        assert set(re.findall(r"(\w+)=", arguments)) <= set(parameters), name


def test_unknown_metric_names_the_argument_and_a_way_out(tmp_path):
    with pytest.raises(zarathustra.Invalid, match=r"`metric` \(--metric\) must be one of .* your own `loss`"):
        zarathustra.create_competition(tmp_path, {"y": [1]}, target="y", deadline="30d", metric="rouge")


def test_column_that_looks_like_an_option_keeps_its_name(tmp_path):
    rows = {"x --weight": [1], "y": [1]}
    with pytest.raises(zarathustra.Invalid, match="other than the target, not 'x --weight'"):
        zarathustra.create_competition(tmp_path, rows, target="x --weight", group="x --weight", deadline="30d")
