"""Creation fixes which classes or tags count, and no model is paid for muting a class that the hidden rows lack."""

import asyncio
import json
from functools import partial
from types import SimpleNamespace

import numpy as np
import pytest
import torch
from safetensors.numpy import load
from sklearn import metrics
from torch import nn

import zarathustra
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.module_competitions import create
from zarathustra.authoring.competitions.drafts import build_draft
from zarathustra.authoring.competitions.finished_round import FinishedRound
from zarathustra.authoring.module_competitions import counted_labels
from zarathustra.authoring.module_competitions.creation import build_module_parts
from zarathustra.authoring.module_competitions.options import ModuleOptions
from zarathustra.authoring.module_competitions.rounds import History, continue_round
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.drafting.options import Options
from zarathustra.relaying.public_split import build_public_split
from zarathustra.scoring.holdout import score_rows
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.training.starter_kit import _find_counted_labels
from zarathustra.starter_kit.brief import _describe_counted_labels

CLASS = {"prize": None, "invited": True}


class Shift(nn.Module):
    """Returns its input as logits, with a bias for each class or tag along the first axis."""

    def __init__(self, count):
        super().__init__()
        self.bias = nn.Parameter(torch.zeros(count))

    def forward(self, x):
        return x + self.bias.reshape(-1, *[1] * (x.ndim - 2))


def draw_classes(rows, present, shape=(), seed=1):
    """Return noisy logits for four classes, and labels of which only the first few occur."""
    random = np.random.default_rng(seed)
    labels = random.integers(0, present, (rows, *shape))
    logits = np.moveaxis(2 * np.eye(4)[labels], -1, 1)
    return (logits + random.normal(size=logits.shape)).astype(np.float32), labels


def draw_tags(rows, shape, seed=1):
    random = np.random.default_rng(seed)
    tags = (random.random((rows, *shape)) < 0.3).astype(np.float32)
    return (2 * tags - 1.5 + random.normal(size=tags.shape)).astype(np.float32), tags


def class_job(metric="f1", present=3, shape=(), rows=1000, **options):
    parts = {"data": draw_classes(100, 4, shape, seed=0), "test": draw_classes(rows, present, shape)}
    return parts | {"module": Shift(4), "metric": metric} | options


def tag_job(metric, shape=(4,), rows=200, **options):
    parts = {"data": draw_tags(100, shape, seed=0), "test": draw_tags(rows, shape)}
    return parts | {"module": Shift(shape[0]), "metric": metric} | ({} if rows > 600 else CLASS) | options


def describe_old_network():
    """Return an account on a network that lists no current format or engine."""

    def open_reader(_network):
        raise Retry(Reason.UNAVAILABLE, "there is no chain")

    settings = Network((), "", DEPLOYMENT, engines=("exact",), formats=("evaluator/4",))
    return SimpleNamespace(settings=settings, open_reader=open_reader)


def read_rows(*files):
    rows = {name: values for file in files for name, values in load(file).items()}
    return rows["x"].astype(float), rows["target"].astype(int)


def read_score(draft):
    return pytest.approx(draft.measure.to_value(draft.estimates[0].score), abs=2e-6)


def read_evaluator(draft):
    evaluator = json.loads(draft.artefacts.evaluator)
    return evaluator["format"], evaluator.get("labels")


def measure_muting(draft, number):
    """Return the plain gain of the baseline with one class muted, which is more than its proven gain."""
    logits, labels = read_rows(draft.test_set)
    logits[:, number] = -1000
    (goal,), rows = draft.artefacts.spec.evaluator.goals, len(labels)
    return score_rows(goal, logits.reshape(rows, -1), labels.reshape(rows, -1).astype(float)) - draft.estimates[0].score


@pytest.mark.parametrize(
    ("metric", "function", "shape"), [("f1", metrics.f1_score, ()), ("miou", metrics.jaccard_score, (2, 3))]
)
def test_absent_class_counts_nowhere_and_muting_it_earns_nothing(tmp_path, metric, function, shape):
    def reference(logits, labels):
        return function(labels.ravel(), logits.argmax(1).ravel(), labels=[0, 1, 2], average="macro")

    draft = create(tmp_path / "p", **class_job(metric, shape=shape, classes=["road", "car", "sky", "tram"]))

    assert read_evaluator(draft) == ("evaluator/11", [0, 1, 2])
    assert reference(*read_rows(draft.test_set)) == read_score(draft)
    assert draft.notes["not counted"].startswith("tram, which no hidden row has")
    assert "0, 1, 2," in _describe_counted_labels(_find_counted_labels(draft.artefacts.spec))["labels that count"]
    assert 10_000 < measure_muting(draft, 3) < draft.prize.min_gain < measure_muting(draft, 3) + 6_000
    assert (draft.prize.guaranteed, "dropped-guarantee" in str(draft)) == (0, True)
    assert zarathustra.check_project(tmp_path / "p").warnings == list(draft.warnings)

    logits, labels = read_rows(draft.artefacts.leaderboard, draft.leaderboard_labels)
    board = build_public_split(draft.artefacts.spec, draft.leaderboard_labels, len(labels))
    shown, _ = board.score_exactly(board.scorer.to_predictions(logits.reshape(len(labels), -1)))
    assert shown / 1e6 == pytest.approx(reference(logits, labels), abs=1e-6)
    own = zarathustra.ModuleRows(tmp_path / "p").score(lambda batch: batch["x"], range(100))
    assert own / 1e6 == pytest.approx(reference(*read_rows(draft.artefacts.data)), abs=1e-6)


def test_guarantee_stays_if_muting_gains_nothing(tmp_path):
    arguments = class_job()
    arguments["module"].bias.data[3] = -100
    draft = create(tmp_path / "p", **arguments)
    assert read_evaluator(draft) == ("evaluator/11", [0, 1, 2])
    assert draft.prize.guaranteed > 0


def test_absent_class_that_cannot_be_left_out_raises_the_margin_with_a_warning(tmp_path, monkeypatch):
    monkeypatch.setattr(counted_labels, "MAX_LISTED_LABELS", 2)
    draft = create(tmp_path / "p", **class_job())
    logits, labels = read_rows(draft.test_set)
    assert read_evaluator(draft) == ("evaluator/11", None)
    assert metrics.f1_score(labels, logits.argmax(1), average="macro") == read_score(draft)
    assert 200_000 < measure_muting(draft, 3) < draft.prize.min_gain
    assert "No hidden row has these classes: 3. " in " ".join(draft.warnings)


def test_ignored_class_does_not_count_although_it_is_predicted(tmp_path):
    draft = create(tmp_path / "p", **class_job("f1", 4, (6,), 200, ignore_index=0, **CLASS))
    assert read_evaluator(draft) == ("evaluator/11", [1, 2, 3])


def test_class_whose_rows_weigh_nothing_is_absent(tmp_path):
    arguments = class_job("f1", 4, rows=200, weight="w", **CLASS)
    for part in ("data", "test"):
        logits, labels = arguments[part]
        arguments[part] = {"x": logits, "target": labels, "w": (labels != 1).astype(np.float32)}
    assert read_evaluator(create(tmp_path / "p", **arguments)) == ("evaluator/11", [0, 2, 3])


@pytest.mark.parametrize("labels", [None, [3, 2, 1, 0]])
def test_no_list_is_written_if_every_label_counts(tmp_path, labels):
    draft = create(tmp_path / "p", **class_job("f1", 4, rows=200, labels=labels, **CLASS))
    assert read_evaluator(draft) == ("evaluator/11", None)


def test_owner_chooses_labels_by_name_or_number_and_hears_of_absent_ones(tmp_path):
    arguments = class_job(rows=200, classes=["a", "b", "c", "d"], labels=["c", "1", 3], **CLASS)
    draft = create(tmp_path / "p", **arguments)
    logits, labels = read_rows(draft.test_set)
    assert metrics.f1_score(labels, logits.argmax(1), labels=[1, 2], average="macro") == read_score(draft)
    assert "These of your `labels` do not count: d, " in " ".join(draft.warnings)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (class_job(labels=[4]), "`labels` has 4, but the module has the classes 0 to 3"),
        (class_job(labels=["cat"]), "`labels` has 'cat', which is no class or tag"),
        (class_job(labels=[3]), "on the hidden rows, the metric is undefined"),
        (class_job("accuracy", labels=[1]), "`labels` is for f1, micro-f1 and miou"),
        (class_job("binary-f1", shape=(2, 3)), r"for two classes.*`labels=\[1\]`"),
        (tag_job("accuracy", (2, 3), labels=[1]), "but not for accuracy"),
    ],
)
def test_refusal_names_its_cause(tmp_path, arguments, message):
    with pytest.raises(Invalid, match=message):
        create(tmp_path / "p", **arguments)


@pytest.mark.parametrize(
    ("metric", "options", "function"),
    [("binary-f1", {}, metrics.f1_score), ("miou", {"labels": [1]}, metrics.jaccard_score)],
)
def test_foreground_of_a_mask_is_scored_alone(tmp_path, metric, options, function):
    draft = create(tmp_path / "p", **tag_job(metric, (2, 3), **options))
    logits, masks = read_rows(draft.test_set)
    assert function(masks.ravel(), logits.ravel() > 0) == read_score(draft)


@pytest.mark.parametrize(
    ("metric", "function"),
    [
        ("binary-f1", metrics.f1_score),
        ("f1", partial(metrics.f1_score, average="macro")),
        ("accuracy", metrics.accuracy_score),
    ],
)
def test_small_mask_is_scored_over_all_its_pixels_whatever_the_network_lists(tmp_path, metric, function):
    draft = create(tmp_path / "p", **tag_job(metric, (2, 3), network=describe_old_network()))
    logits, masks = read_rows(draft.test_set)
    assert (read_evaluator(draft), function(masks.ravel(), logits.ravel() > 0)) == (
        ("evaluator/11", None),
        read_score(draft),
    )
    assert draft.artefacts.spec.evaluator.goals[0].positions is not None


def test_sparse_panel_is_scored_on_the_tags_that_the_hidden_rows_define(tmp_path):
    arguments = tag_job("auc", (260,))
    (_, training), (_, test) = arguments["data"], arguments["test"]
    training[:, :4], test[:, 4:250], test[:, 250:255] = np.nan, np.nan, 0
    draft = create(tmp_path / "p", **arguments)
    (logits, tags), counted = read_rows(draft.test_set), [*range(4), *range(255, 260)]
    assert read_evaluator(draft) == ("evaluator/11", counted)
    assert metrics.roc_auc_score(tags[:, counted], logits[:, counted]) == read_score(draft)
    assert zarathustra.check_project(tmp_path / "p").warnings == []


def test_tag_that_only_the_training_rows_lack_refuses_nothing(tmp_path):
    arguments = tag_job("auc")
    arguments["data"][1][:, 0] = 0
    assert read_evaluator(create(tmp_path / "p", **arguments)) == ("evaluator/11", None)
    assert zarathustra.check_project(tmp_path / "p").warnings == []


@pytest.mark.parametrize(("labels", "is_warned"), [(None, True), ([1, 2, 3], False)])
def test_rare_tag_of_a_class_counts_with_a_warning_of_luck_unless_it_is_left_out(tmp_path, labels, is_warned):
    arguments = tag_job("auc", labels=labels)
    arguments["test"][1][:, 0] = np.arange(200) % 40 == 39
    draft = create(tmp_path / "p", **arguments)
    assert read_evaluator(draft)[1] == labels
    assert any("luck" in warning and "`labels=`" in warning for warning in draft.warnings) == is_warned


@pytest.mark.parametrize(("labels", "counted"), [(None, [0, 1, 2]), ([0, 1, 2, 3], None)])
def test_rare_class_counts_for_a_prize_only_if_it_is_listed(tmp_path, labels, counted):
    arguments = class_job(labels=labels)
    arguments["test"][1][100::200] = 3
    draft = create(tmp_path / "p", **arguments)
    assert read_evaluator(draft)[1] == counted
    assert any("luck can pass" in warning for warning in draft.warnings) == (counted is None)
    assert draft.notes.get("too rare", "").startswith("3 (4) do not count") == (counted is not None)
    assert measure_muting(draft, 3) < draft.prize.min_gain or counted is None


def test_rare_class_that_decides_a_binary_metric_is_refused(tmp_path):
    def build(rows):
        return draw_tags(rows, (1,), seed=rows)[0], (np.arange(rows) % 150 == 9).astype(np.int64)

    with pytest.raises(Invalid, match=r"Fewer than 10 hidden rows have these classes: 1 \(5\).*use log-loss"):
        create(tmp_path / "p", data=build(400), test=build(700), module=Shift(1), metric="auc")


@pytest.mark.parametrize(
    ("first", "second", "expected"),
    [
        (class_job(rows=200, labels=[1, 3], **CLASS), class_job(present=4, rows=200), ("f1", (1, 3), False)),
        (class_job(rows=200, **CLASS), class_job(present=4, rows=200), ("f1", None, False)),
        (tag_job("binary-f1", (2, 3)), tag_job("binary-f1", (2, 3)), ("binary_f1", None, True)),
    ],
)
def test_next_round_inherits_the_owners_choice_but_not_the_absent_classes(tmp_path, first, second, expected):
    history = History(FinishedRound(create(tmp_path / "p", **first).artefacts, b"", has_winner=False), {})
    own = ModuleOptions(module=second["module"], test=second["test"], after=7)
    own, options = continue_round(history.last, own, Options(deadline=4_000_000_000, has_module=True, is_invited=True))
    draft = build_draft(asyncio.run(build_module_parts(tmp_path, second["data"], own, options, history)), options)
    (goal,) = draft.artefacts.spec.evaluator.goals
    assert (goal.metric, goal.labels, goal.positions is not None) == expected
