"""Tests that creation and `check` warn of a failure that a test would often miss, and that their advice suffices."""

import re
from dataclasses import replace

import numpy as np
import pytest

from tests.kit.owned_projects import OwnedProject, build_linear
from zarathustra.core.rewards import compute_reward
from zarathustra.core.statistics.worst_half import compute_proven_gain
from zarathustra.sdk.evaluation import perturbed_baseline
from zarathustra.sdk.evaluation.cliffs import check_cliffs
from zarathustra.sdk.publishing.folders import load_project

# A smaller order saves storage, but running out costs 400.
STOCK = """
import numpy as np

def evaluate(model, rng):
    left = model(np.ones(({samples}, 1)))[:, 0] - rng.normal(1, 0.1, {samples})
    return left.clip(0) + 400 * (left < 0)
"""
CAREFUL, BOLD = 1.5, 1.33  # the bold order saves 0.17, but fails in 1 of 2,070 samples, which costs 0.19


def create(folder, samples):
    folder.mkdir(exist_ok=True)
    return OwnedProject(folder, STOCK.format(samples=samples), build_linear(CAREFUL), goal=0.25, best=0, reward="1 ETH")


def find_warnings(findings):
    return [str(finding) for finding in findings if finding.rule == "rare-failure"]


def compute_lucky_fees(project, samples, order):
    """Return what an order earns per try in twenty tests, in fees."""
    terms, measure = project.terms, project.files.spec.measure
    rewards = []
    for demand in np.random.default_rng(0).normal(1, 0.1, (20, terms.rounds, samples)):
        means = [((one - demand).clip(0) + 400 * (one < demand)).mean(axis=1) for one in (CAREFUL, order)]
        rewards.append(compute_reward(terms, compute_proven_gain(*([*map(measure.to_score, one)] for one in means))))
    return np.mean(rewards) / terms.fee


@pytest.fixture(scope="module")
def small(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_CONFIG_HOME", str(folder := tmp_path_factory.mktemp("small")))
        return folder, create(folder, 128)


def test_worse_model_profits_from_a_small_test_but_not_from_the_advised_one(small, tmp_path):
    _, project = small
    (warning,) = find_warnings(project.draft.findings)
    advised = int(re.search(r"use ([\d,]+) in each round", warning)[1].replace(",", ""))
    enlarged = create(tmp_path, advised)

    assert "lost 400 in one, and a test has only 4,096 samples" in warning
    assert "miss a failure in 1 of 4,096 samples" in project.draft.notes["failures"]
    assert not find_warnings(enlarged.draft.findings)
    assert compute_lucky_fees(project, 128, BOLD) > 3
    assert compute_lucky_fees(enlarged, advised, BOLD) < 1


def test_check_and_publish_repeat_the_warning(small):
    assert find_warnings(load_project(small[0] / "project").findings) == find_warnings(small[1].draft.findings)


def test_search_repeats_and_ends_with_its_work(small, monkeypatch):
    project = small[1]

    def search(terms=project.terms):
        return find_warnings(check_cliffs(project.files, terms, project.files.spec.metadata.baseline_score))

    assert search() == find_warnings(project.draft.findings)
    assert "too many, so limit what one failure costs" in search(replace(project.terms, fee=10**13))[0]
    monkeypatch.setattr(perturbed_baseline, "MAX_WORK", 4 * perturbed_baseline.CALL_WORK)
    assert search() == []
