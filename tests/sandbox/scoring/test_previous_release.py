"""Runs the scoring and voting code of the previous release, from git, against that of this release."""

import asyncio
import pickle
import subprocess
import sys
from dataclasses import replace

import pytest

from tests.kit.released_code import LAST_RELEASE, extract_runnable_release
from tests.kit.scoring import lone_operator
from tests.kit.scoring.goal_projects import build_overrun, goal_evaluator, goal_request
from tests.kit.scoring.packed_projects import packed_data, packed_request
from zarathustra.core.decision import Answer
from zarathustra.core.outcomes import Code
from zarathustra.formats.packages.contents import Manifest
from zarathustra.formats.versions import EVALUATOR_12, GOAL_DECLARATION


def without_goal(body, settings=""):
    return goal_request(goal_evaluator(body, settings).replace(b"EVALUATOR_7", b"EVALUATOR_3", 1))


WITH_GOAL = [
    goal_request(),
    goal_request(challenger=-1),
    build_overrun("[model(x) for _ in range(99)]"),
    replace(goal_request(), challenger=b"junk"),
]
PUBLISHED = [
    without_goal("loss = model(x) + np.random.default_rng().random()"),
    without_goal("loss = model(x) + statistics.NormalDist().samples(8)", "import statistics"),
    without_goal("loss = [model([1.0]) for _ in range(80)]"),  # twice its CALLS
    without_goal("loss = np.isnan(model(x * np.nan))", "HANDLES_NON_FINITE = True"),
    without_goal("loss = model(x)", "import random"),
    without_goal("loss = model(x)", GOAL_DECLARATION),
]
PACKED_SOURCES = [
    "import torch",
    "import linecache",
    "import _thread",
    "import abc, torch\nclass Policy(torch.nn.Module, abc.ABC): pass",
    "from zarathustra.formats.versions import EVALUATOR_12",
]


def propose_and_vote(requests, folder):
    """Return this release's proposals, the previous release's own, and its votes on this release's."""
    new = asyncio.run(lone_operator.propose(requests))
    environment = {"PYTHONPATH": str(extract_runnable_release(LAST_RELEASE, folder))}
    command = [sys.executable, "-P", lone_operator.__file__]

    output = subprocess.check_output(command, input=pickle.dumps((requests, new)), env=environment)  # noqa: S603

    return new, *pickle.loads(output)  # noqa: S301


@pytest.mark.slow
def test_previous_release_agrees_on_evaluators_with_packages(tmp_path):
    requests = [packed_request(packed_data({"lab.py": text}, Manifest(stubs=["torch"]))) for text in PACKED_SOURCES]
    requests.append(packed_request(packed_data({"lab.py": ""}), package_format=EVALUATOR_12))
    new, old, old_votes = propose_and_vote(requests, tmp_path)

    assert [one.scores.code for one in new] == [Code.VALID, *4 * [Code.EVALUATOR_FAILED], Code.VALID]
    assert old_votes == list(map(lone_operator.vote, old, new, strict=True)) == [Answer.APPROVE] * len(requests)


@pytest.mark.slow
def test_releases_approve_each_others_results(tmp_path):
    requests = WITH_GOAL + PUBLISHED
    new, old, old_votes = propose_and_vote(requests, tmp_path)

    assert old_votes == list(map(lone_operator.vote, old, new, strict=True)) == [Answer.APPROVE] * len(requests)
    with_goal = [*3 * [Code.VALID], Code.INVALID]
    assert [one.scores.code for one in old] == with_goal + 3 * [Code.VALID] + 3 * [Code.EVALUATOR_FAILED]
