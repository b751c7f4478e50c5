"""Tests of the step test and of the rescaled gain, which decide what a competition on RMSE or log loss pays."""

import json
from dataclasses import replace

import numpy as np
import pytest
from safetensors.numpy import load, save
from scipy.special import expit
from scipy.stats import norm

from tests.kit.scoring.artefacts import SQUARE, square_parameters
from tests.kit.scoring.holdout import HIDDEN_ROWS, TEST_SET, TRAINING_FILE, lopsided_parameters, luck_rule_evaluator
from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import ModelRun, Scores
from zarathustra.core.reasons import Reason
from zarathustra.core.statistics.step_test import compute_threshold, count_entries
from zarathustra.core.types import Micro
from zarathustra.formats.evaluators.holdout import BLOCKS, LuckRule
from zarathustra.formats.preprocessing import Array
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.work import validate_work
from zarathustra.scoring.jobs import encode_run, parse_run
from zarathustra.scoring.luck_rules import Comparison, PredictedRows, compare_rows
from zarathustra.sdk.evaluation.holdout import score_as_operators
from zarathustra.sdk.projects.definition import Artefacts

ROWS = 1_500
NUMBERS, CLASSES = LuckRule("step_test", has_classes=False), LuckRule("step_test", has_classes=True)
GAIN, SCORE = Micro(5_000), Micro(-500_000)
KNOWN, MISSED, NOISE, JITTER = np.random.default_rng(0).normal(size=(4, ROWS))
LABELS = 1.0 * (np.random.default_rng(1).random(ROWS) < expit(2 * KNOWN + 0.6 * MISSED))
VALUES = KNOWN + 0.25 * MISSED + NOISE
GOLDEN = [
    ["0x1.ecb2ae9b0c2ecp+1", "0x1.5cc3a2927e36fp+0", "0x1.b257b3e4766dbp-7"],
    ["0x1.c72a2b64cba61p+2", "0x1.0d7d9cca320f1p+2", "0x1.ea82474a20236p-4"],
    ["0x1.07160cf33ae3fp+3", "0x1.351af7ffdc0eep+2", "0x1.78aee2a8007fbp-4"],
]


def compare(rule: LuckRule, targets: Array, baseline: Array, entry: Array, **columns: Array) -> Comparison:
    columns = {"weights": np.ones(len(targets)), "samples": np.arange(len(targets), dtype=float)} | columns
    models = (PredictedRows(targets, outputs=one.reshape(len(targets), -1), **columns) for one in (baseline, entry))
    return compare_rows(rule, *models)


def passes(comparison: Comparison, registered: int = 20) -> bool:
    return comparison.certify(GAIN, baseline_score=SCORE, registered=registered) == GAIN


@pytest.mark.parametrize(("registered", "counted"), [(0, 10_000), (1, 20), (21, 21), (10**6, 10_000)])
def test_entries_are_counted_within_limits_and_as_the_most_on_a_market_without_a_count(registered, counted):
    assert count_entries(registered) == counted
    assert 0 < compute_threshold(counted) - norm.isf(0.05 / counted) < 0.03


@pytest.mark.parametrize(
    ("step", "paired", "registered", "certified"),
    [(2.9, 1.7, 20, GAIN), (2.7, 9, 20, 0), (9, 1.6, 20, 0), (4.4, 9, 10_000, 0), (4.5, 1.7, 0, GAIN)],
)
def test_plain_gain_is_certified_only_if_both_tests_pass(step, paired, registered, certified):
    comparison = Comparison(NUMBERS, step, paired, rescaled_share=0.001)
    assert comparison.certify(GAIN, baseline_score=SCORE, registered=registered) == certified


@pytest.mark.parametrize(("share", "certified"), [(-0.1, 0), (0.004, 2_000), (0.5, GAIN)])
def test_split_by_time_certifies_the_rescaled_gain_but_never_more_than_the_plain_one(share, certified):
    comparison = Comparison(LuckRule("rescale", has_classes=False), 0, 0, share)
    assert comparison.certify(GAIN, baseline_score=SCORE, registered=20) == certified


@pytest.mark.parametrize(("rule", "targets", "known"), [(NUMBERS, VALUES, KNOWN), (CLASSES, LABELS, 2 * KNOWN)])
def test_noisy_entry_that_knows_a_further_feature_passes_even_among_thousands(rule, targets, known):
    weight = 0.6 if rule.has_classes else 0.25
    assert passes(compare(rule, targets, known, known + weight * (MISSED + 0.4 * JITTER)), 10_000)


@pytest.mark.parametrize(("rule", "targets", "right"), [(NUMBERS, VALUES, KNOWN), (CLASSES, LABELS, 2 * KNOWN)])
@pytest.mark.parametrize(("scale", "shift"), [(1, 0.8), (0.2, 0), (3, -1)])
def test_repairing_only_the_level_or_scale_of_the_baseline_gains_nothing(rule, targets, right, scale, shift):
    comparison = compare(rule, targets, scale * right + shift, right)
    assert not passes(comparison)
    assert abs(comparison.rescaled_share) < 1e-5


def test_luckiest_of_twenty_noisy_copies_passes_in_about_one_competition_of_twenty():
    random = np.random.default_rng(2)
    competitions = [KNOWN + random.normal(size=ROWS) for _ in range(60)]
    copies = KNOWN + 0.05 * random.normal(size=(20, ROWS))
    wins = sum(any(passes(compare(NUMBERS, targets, KNOWN, copy)) for copy in copies) for targets in competitions)
    assert wins <= 6


def test_certainty_on_rows_that_happen_to_be_right_does_not_pass():
    """A t-test alone sees sixty equal gains here, and no variance."""
    is_bet = (np.abs(KNOWN) > 1.5) & ((KNOWN > 0) == LABELS)
    is_bet &= np.cumsum(is_bet) <= 60
    comparison = compare(CLASSES, LABELS, 2 * KNOWN, 2 * KNOWN + 20 * np.sign(KNOWN) * is_bet)
    assert comparison.paired > 3
    assert not passes(comparison)


def test_huge_gain_on_one_row_or_group_does_not_cost_the_prize():
    outlier = 60.0 * (np.arange(ROWS) == 0)
    assert passes(compare(NUMBERS, KNOWN + MISSED + outlier, KNOWN, KNOWN + MISSED + outlier), 10_000)
    groups = np.maximum(np.arange(ROWS) // 5, 120.0)  # the first has 40 % of the rows
    assert passes(compare(NUMBERS, KNOWN + MISSED + 0.3 * NOISE, KNOWN, KNOWN + MISSED, samples=groups), 10_000)
    skewed = np.exp(KNOWN + MISSED)
    assert passes(compare(NUMBERS, skewed, np.exp(KNOWN + 0.5), skewed), 10_000)


def test_guessing_one_outlier_does_not_pass():
    outlier = 60.0 * (np.arange(ROWS) == 0)
    assert not passes(compare(NUMBERS, VALUES + outlier, KNOWN, KNOWN + outlier))


def test_lucky_level_of_a_few_groups_passes_as_rows_but_not_as_groups():
    groups = np.arange(ROWS) // 300
    levels = np.array([1, -1, 0.5, 1, -1])[groups]
    models = VALUES + levels, KNOWN, KNOWN + 0.3 * np.sign(levels)
    assert passes(compare(NUMBERS, *models))
    assert not passes(compare(NUMBERS, *models, samples=groups.astype(float)))


@pytest.mark.parametrize(("rule", "targets"), [(NUMBERS, VALUES), (CLASSES, LABELS)])
def test_rows_without_weight_do_not_count_and_the_unit_of_weights_does_not_matter(rule, targets):
    entry, half = KNOWN + 0.3 * MISSED, ROWS // 2
    weighted = compare(rule, targets, KNOWN, entry, weights=7.0 * (np.arange(ROWS) < half))
    alone = compare(rule, targets[:half], KNOWN[:half], entry[:half])
    assert (weighted.step, weighted.paired) == pytest.approx((alone.step, alone.paired), rel=1e-3)


@pytest.mark.parametrize("outputs", [np.zeros(ROWS), 3e38 * np.sign(JITTER), -KNOWN])
@pytest.mark.parametrize(("rule", "targets"), [(NUMBERS, VALUES), (CLASSES, LABELS), (CLASSES, np.zeros(ROWS))])
def test_constant_huge_or_reversed_outputs_give_finite_statistics(rule, targets, outputs):
    for models in ((KNOWN, outputs), (outputs, KNOWN), (outputs, outputs)):
        comparison = compare(rule, targets, *models)
        assert np.isfinite([comparison.step, comparison.paired, comparison.rescaled_share]).all()


def test_statistics_keep_every_bit():
    rows = load(TEST_SET)
    x = rows["x"].astype(float)
    found = [
        compare(NUMBERS, rows["y"].astype(float), x * x + x / 8, x * x),
        compare(CLASSES, rows["large"].astype(float), x * x + x / 2, 3 * x * x - 3),
        compare(
            CLASSES, np.floor(rows["y"].astype(float) / 2 + 0.5), x * x * [0, 1, 2] + x * [0, 0, 1], x * x * [0, 1, 2]
        ),
    ]
    assert [[value.hex() for value in (one.step, one.paired, one.rescaled_share)] for one in found] == GOLDEN


async def score(evaluator: bytes, baseline: bytes, test_set: bytes = TEST_SET) -> Scores:
    files = Artefacts(SQUARE, baseline, evaluator, b"{}", TRAINING_FILE)
    (scores,) = await score_as_operators(files, test_set, [square_parameters()], entries=20)
    return scores


@pytest.mark.parametrize("metric", ["rmse", "cross_entropy"])
async def test_rule_leaves_the_scores_alone_and_earlier_formats_keep_their_gain(metric):
    evaluator, shifted = luck_rule_evaluator(metric), square_parameters(noise=1)
    earlier = {name: value for name, value in json.loads(evaluator).items() if name != "luck_rule"}
    plain = await score(json.dumps(earlier | {"format": "evaluator/11"}).encode(), shifted)

    assert plain.gain_lower_bound == plain.challenger_score - plain.champion_score > 0
    assert await score(evaluator, shifted) == replace(plain, gain_lower_bound=0, other_bound=0)


async def test_clear_gain_on_later_rows_is_certified_without_what_a_shift_gains():
    evaluator = luck_rule_evaluator(rule="rescale")
    shifted, lopsided = [await score(evaluator, one) for one in (square_parameters(noise=1), lopsided_parameters(0.5))]

    assert shifted.gain_lower_bound == 0
    assert 0.7 < lopsided.gain_lower_bound / (lopsided.challenger_score - lopsided.champion_score) <= 1


@pytest.mark.parametrize(("groups", "is_paid"), [(HIDDEN_ROWS, True), (5, False)])
async def test_test_sets_groups_are_the_samples(groups, is_paid):
    data = json.loads(luck_rule_evaluator())["data"]
    data["labels"]["group"] = 1
    test_set = save(load(TEST_SET) | {"group": np.arange(HIDDEN_ROWS, dtype=np.int32) % groups})
    scores = await score(luck_rule_evaluator(rule="step_test_by_group", data=data), lopsided_parameters(1), test_set)
    assert (scores.gain_lower_bound > 0) == is_paid


@pytest.mark.parametrize(
    "changes",
    [
        {"format": "evaluator/11"},
        {"gain": "proven"},
        {"metric": "mae"},
        {"targets": 2},
        {"rule": "other"},
        {"rule": ["step_test"]},
        {"rule": "step_test_by_group"},
        {"holdout": {"rows": 2**20 + 1, "codec": "raw"}},
    ],
)
def test_rule_is_refused_where_it_does_not_apply(changes):
    spec = ProjectSpec(architecture=SQUARE, evaluator=luck_rule_evaluator(**changes))
    with pytest.raises(Invalid, match=r"luck_rule|step_test_by_group|unknown"):
        validate_work(spec.architecture, spec.evaluator, BLOCKS)


def test_workers_rows_arrive_unchanged_and_incomplete_ones_are_a_crash():
    run = ModelRun((Micro(1),) * BLOCKS, None, is_jackknife=True, rows=np.column_stack([KNOWN, MISSED]))
    parsed = parse_run(encode_run(run))
    assert (parsed.scores, parsed.rows.tolist()) == (run.scores, run.rows.tolist())
    with pytest.raises(Invalid) as error:
        parse_run(encode_run(run)[:100])
    assert error.value.reason is Reason.CRASH
