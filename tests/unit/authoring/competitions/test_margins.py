"""Tests for the defences against luck that `project init` sets: hidden rows, the margin, and invitations."""

import json
import re
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from safetensors.numpy import load
from scipy.special import log_softmax

from tests.kit.variations import HiddenRows, flood, nudge
from zarathustra.authoring.competitions.creation import Draft, Options, build_competition, init_competition
from zarathustra.core.competition import MAX_MARGIN
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Refusal, Rule
from zarathustra.drafting.baselines.problem import find_scale
from zarathustra.drafting.tensors import INPUT, TARGET
from zarathustra.formats.measures import ONE
from zarathustra.formats.metadata import parse_metadata
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.model_file import read_model
from zarathustra.formats.preprocessing import Array
from zarathustra.kinds.text.baseline import BIAS, EMBEDDING, WEIGHT
from zarathustra.kinds.text.model import INPUT as TEXT
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.rows import RowScorer
from zarathustra.sdk.competitions.host.roster_keys import assign_keys
from zarathustra.sdk.competitions.host.rosters import load_roster
from zarathustra.sdk.projects.prize_and_bond import find_prize
from zarathustra.sdk.projects.quotes import compute_reward
from zarathustra.sdk.publishing.checking import run_checks
from zarathustra.sdk.publishing.folders import load_project

OPTIONS = Options(deadline=4_000_000_000, target="price", baseline="linear", prize="2 ETH")
WITH_MARGIN = replace(OPTIONS, metric="mse")  # RMSE and log loss have a rule against luck instead


def build_table(rows: int) -> dict[str, np.ndarray]:
    size, noise = np.random.default_rng(0).normal(size=(2, rows))
    return {"size": size, "price": size + noise}


def test_large_test_set_is_hidden_in_full_and_gets_a_margin(tmp_path: Path) -> None:
    draft = init_competition(tmp_path / "a", build_table(20_000), replace(WITH_MARGIN, holdout=0.8))
    terms, margin = load_project(tmp_path / "a").terms, draft.prize.min_gain

    assert (draft.measure.test_rows, draft.warnings) == (16_000, [])
    assert 100 < margin == find_prize(terms, terms.guaranteed).min_gain < 7_000
    assert draft.prize.compute_reward(margin - 1) == compute_reward(terms, margin - 1) == 0
    assert draft.prize.compute_reward(margin) == compute_reward(terms, margin) > terms.guaranteed

    (tmp_path / "a" / "terms.toml").write_bytes(draft.terms.replace(b"margin = 0.00", b"margin = 0.02"))
    with pytest.raises(Invalid, match=r"must be at most 0\.01"):
        load_project(tmp_path / "a")


def test_small_test_set_gets_a_margin_and_a_shallow_slope_instead_of_a_guarantee(tmp_path: Path) -> None:
    table = build_table(1_200)
    table["price"] = table["price"] > 0
    draft = init_competition(tmp_path / "a", table, replace(OPTIONS, metric="accuracy"))
    terms, prize = load_project(tmp_path / "a").terms, draft.prize

    assert prize == find_prize(terms, terms.guaranteed)
    assert (prize.min_gain > MAX_MARGIN, prize.guaranteed, draft.warnings) == (True, 0, [])
    assert 0.3 < prize.compute_reward(prize.min_gain) / prize.amount < 0.34
    assert "(--metric log-loss) leaves less to luck. No part of the prize is guaranteed" in draft.notes["margin"]
    assert "You can cancel until you release the test set" in draft.describe_gains()

    (warning,) = build_competition(table, replace(OPTIONS, metric="accuracy", guaranteed=0.9)).warnings
    assert "`guaranteed` (--guaranteed) was set to 0" in warning


def test_summary_predicts_the_margin_for_twice_as_many_rows() -> None:
    small, large = (build_competition(build_table(rows), WITH_MARGIN) for rows in (1_700, 3_400))
    predicted = re.search(r"With twice as many hidden rows, it would be about ([\d.]+\d)", small.notes["margin"])

    assert small.notes["margin"].startswith(f"{small.measure.format_gain(small.prize.min_gain)} in MSE")
    assert predicted
    assert float(predicted[1]) == pytest.approx(float(large.notes["margin"].split()[0]), rel=0.5)
    assert float(predicted[1]) < float(small.notes["margin"].split()[0])


@pytest.mark.parametrize(
    ("changes", "metric"),
    [
        ({}, "cross_entropy"),
        ({"is_invited": True}, "cross_entropy"),
        ({"is_invited": True, "prize": None}, "accuracy"),
        ({"prize": None}, "accuracy"),
    ],
)
def test_classes_are_scored_by_log_loss_only_with_a_prize(changes: dict[str, Any], metric: str) -> None:
    table = build_table(1_200)
    assert (
        build_competition(table | {"price": table["price"] > 0}, replace(OPTIONS, **changes)).measure.metric == metric
    )


def measure_bot(draft: Draft, attack: Callable[[HiddenRows, Array], list[int]]) -> float:
    """Return the share of the prize for the best variation of the baseline, if the bot knows that errors grow."""
    hidden, files = load(draft.test_set), draft.artefacts
    graph = build_graph(*read_model(files.spec.architecture, files.parameters))
    (outputs,) = graph.run({INPUT: hidden[INPUT].astype(float)}).values()
    targets, metric = hidden[TARGET].reshape(-1, 1).astype(float), get_metric(draft.measure.metric)
    scorer = RowScorer(metric, metric.compute_unit(find_scale(files.architecture)))
    sizes = 0.2 * np.abs(outputs) if metric.is_regression else np.ones_like(targets)
    rows = HiddenRows(scorer, targets, sizes, np.empty(0))
    return draft.prize.compute_reward(max(attack(rows, outputs)) - rows.score(outputs)) / draft.prize.amount


def test_variations_of_the_baseline_earn_at_most_a_tenth_under_a_margin() -> None:
    table = build_table(5_000)
    draft = build_competition(table | {"price": np.exp(0.3 * table["price"])}, WITH_MARGIN)

    assert measure_bot(draft, flood) <= 0.1
    assert draft.prize.compute_reward(-parse_metadata(draft.artefacts.metadata).baseline_score // 10) > 0


GROUPED = replace(OPTIONS, group="shop")


@pytest.mark.parametrize(
    ("options", "shops", "rule"),
    [
        (OPTIONS, 0, "step_test"),
        (replace(OPTIONS, is_invited=True), 0, "step_test"),
        (GROUPED, 600, "step_test_by_group"),
        (GROUPED, 150, None),
        (WITH_MARGIN, 0, None),
        (replace(OPTIONS, prize=None, is_invited=True), 0, None),
        (replace(OPTIONS, prize=None), 0, None),
    ],
)
def test_prize_on_rmse_has_the_step_test_unless_groups_are_few(options: Options, shops: int, rule: str | None) -> None:
    table = build_table(1_800) | ({"shop": np.arange(1_800) % shops} if shops else {})
    draft = build_competition(table, options)
    evaluator = json.loads(draft.artefacts.evaluator)

    assert (evaluator.get("luck_rule"), evaluator["format"]) == (rule, "evaluator/14" if rule else "evaluator/11")
    if rule:
        assert (draft.prize.min_gain, draft.prize.guaranteed) == (1, draft.prize.amount // 2)
        assert "a win must pass a test against luck" in draft.notes["luck"]


def test_invited_entrant_wins_nothing_with_a_copy_although_the_margin_is_smaller() -> None:
    table = build_table(1_700)
    public, invited = (build_competition(table, replace(WITH_MARGIN, is_invited=one)) for one in (False, True))

    assert invited.prize.min_gain < 0.6 * public.prize.min_gain
    assert measure_bot(invited, nudge) == 0


def test_margin_by_time_leaves_out_the_level_of_a_later_period_if_the_rule_rescales() -> None:
    table, days = build_table(6_000), np.arange(6_000)
    table |= {"day": days, "price": table["price"] + 2 * (days >= 3_600)}
    rescaled = build_competition(table, replace(OPTIONS, time="day", dropped=["day"]))
    plain = build_competition(table, replace(WITH_MARGIN, time="day", dropped=["day"], is_invited=True))
    shares = [-one.prize.min_gain / parse_metadata(one.artefacts.metadata).baseline_score for one in (rescaled, plain)]

    assert (rescaled.measure.is_rescaled, rescaled.warnings) == (True, [])
    assert shares[0] < 0.02
    assert shares[1] > 0.5
    assert measure_bot(plain, nudge) == 0
    assert "that follows the trend" in plain.notes["margin"]


async def test_open_competition_by_time_is_objected_to_if_its_prize_needs_over_a_tenth(tmp_path):
    table, days = build_table(2_000), np.arange(2_000)
    table |= {"day": days, "price": table["price"] + days / 100}
    with pytest.raises(Refusal, match=r"needs a gain of \d\d%.*--invited") as refusal:
        init_competition(tmp_path / "open", table, replace(OPTIONS, time="day"))
    assert [finding.rule for finding in refusal.value.findings] == [Rule.LARGE_MARGIN]

    draft = init_competition(folder := tmp_path / "a", table, replace(OPTIONS, time="day", is_invited=True))
    assert draft.warnings == []
    await run_checks(load_project(folder), None)


def test_bigram_model_with_other_biases_or_another_temperature_wins_nothing(tmp_path: Path) -> None:
    random, letters = np.random.default_rng(0), np.frombuffer(b"abcdefgh ", np.uint8)
    topics = random.dirichlet(np.full(len(letters), 30), 4)  # each has other frequencies
    (corpus := tmp_path / "corpus.txt").write_bytes(np.array([random.choice(letters, 8_000, p=one) for one in topics]))
    draft = build_competition(corpus, Options(deadline=OPTIONS.deadline, prize="2 ETH"))
    weights, tokens = load(draft.artefacts.parameters), load(draft.test_set)[TEXT].ravel()
    contexts, numbers = np.unique(tokens[:-1], return_inverse=True)
    logits = weights[EMBEDDING][contexts] @ weights[WEIGHT].T + weights[BIAS]

    def score(changed: Array) -> float:
        likelihood = log_softmax(changed, axis=1)[numbers, tokens[1:]].mean()
        return float(ONE * draft.artefacts.spec.evaluator.goals[0].unit * likelihood)

    noises = 0.2 * random.choice([-1, 1], (300, logits.shape[1]))
    variations = [*(logits + noises[:, None]), *(scale * logits for scale in np.linspace(0.8, 1.2, 9))]
    assert 1_000 < max(map(score, variations)) - score(logits) < draft.prize.min_gain


def test_class_deposits_only_fees(tmp_path: Path) -> None:
    options = replace(OPTIONS, prize=None, is_invited=True, entries=2)
    draft = init_competition(tmp_path / "a", build_table(2_000), options)
    project = load_project(tmp_path / "a")

    assert (project.terms.pool, project.terms.budget, project.terms.invited_entries) == (0, 4 * project.terms.fee, 2)
    assert project.leaderboard_labels
    assert "Entries are ranked" in draft.describe_gains()


@pytest.mark.parametrize("people", [0, -1, 10**12, [], [" "], ["Ada", " ada"]])
def test_empty_huge_or_ambiguous_list_of_invitees_is_rejected(people: int | list[str]) -> None:
    with pytest.raises(Invalid):
        assign_keys(load_roster(people))
