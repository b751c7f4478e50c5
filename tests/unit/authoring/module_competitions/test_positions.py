"""Competitions on a module with a label for each token or pixel, or with missing tags, from creation to prediction."""

import asyncio
import json
from dataclasses import replace
from types import SimpleNamespace

import numpy as np
import onnxruntime
import pytest
import torch
from safetensors.numpy import load
from sklearn import metrics
from torch import nn
from torch.utils.data import TensorDataset

import zarathustra
from tests.kit.module_competitions import create
from tests.kit.scoring.positions import TAGS, compute_entity_f1
from tests.kit.starter_scripts import run_starter_script
from zarathustra.authoring.competitions.drafts import build_draft
from zarathustra.authoring.competitions.finished_round import FinishedRound
from zarathustra.authoring.module_competitions.creation import build_module_parts
from zarathustra.authoring.module_competitions.options import ModuleOptions
from zarathustra.authoring.module_competitions.rounds import History, continue_round
from zarathustra.core.errors import Invalid
from zarathustra.drafting.options import Options
from zarathustra.relaying.public_split import build_public_split
from zarathustra.sdk.competitions.leaderboard_rows import predict_rows
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.hub_export.weights import convert_champion
from zarathustra.sdk.projects.saved_findings import load_findings

RANDOM = np.random.default_rng(0)
TOKENS = RANDOM.integers(1, 30, (1_000, 7))
TOKEN_LABELS = np.where(np.arange(7) < RANDOM.integers(3, 8, (1_000, 1)), TOKENS % 5, -100)
IMAGES = RANDOM.normal(size=(1_000, 3, 4, 6)).astype(np.float32)
MASKS = np.where(RANDOM.random((1_000, 4, 6)) < 0.9, IMAGES.argmax(axis=1), 255).astype(np.uint8)
FOREGROUND = IMAGES[:, 0] > 0.5
FEATURES = IMAGES[:, :, 0, 0]
TAG_LABELS = (FEATURES + RANDOM.normal(size=FEATURES.shape) > 0.7).astype(np.float32)
SPARSE_TAGS = np.where(RANDOM.random(FEATURES.shape) < 0.7, TAG_LABELS, np.nan)


def seeded(build, *arguments):
    torch.manual_seed(0)
    return build(*arguments)


def tagger(classes=5, names=()):
    module = seeded(nn.Embedding, 30, classes)
    module.config = SimpleNamespace(id2label=dict(enumerate(names or [f"LABEL_{n}" for n in range(classes)])))
    return module


def segmenter(classes=3):
    return seeded(nn.Conv2d, 3, classes, 1)


def job(inputs, labels, module, metric, rows=300, **options):
    """Return the arguments of a competition. With too few rows for a prize, it is a class."""
    parts = {"data": (inputs[:100], labels[:100]), "test": (inputs[100:rows], labels[100:rows])}
    return (
        parts
        | {"module": module, "metric": metric}
        | ({} if rows > 600 else {"prize": None, "invited": True})
        | options
    )


def read_outputs(arguments, *files):
    """Return the labels in some data files, and the module's outputs for them."""
    rows = {name: values for file in files for name, values in load(file).items()}
    x = torch.tensor(rows["x"].astype(np.float32 if rows["x"].dtype.kind == "f" else np.int64))
    with torch.no_grad():
        return rows["target"].astype(int), arguments.get("call", nn.Module.__call__)(arguments["module"], x).numpy()


def over_positions(function, axis, **options):
    def compute(labels, logits):
        classes = (logits > 0 if axis is None else logits.argmax(axis)).reshape(labels.shape)
        known = (labels >= 0) & (labels < 255)
        return function(labels[known], classes[known], **options)

    return compute


def over_tags(function):
    def compute(labels, logits):
        return np.mean(
            [function(true[true >= 0], found[true >= 0]) for true, found in zip(labels.T, logits.T, strict=True)]
        )

    return compute


def log_loss(labels, logits):
    return nn.functional.cross_entropy(torch.tensor(logits).transpose(1, 2), torch.tensor(labels)).item()


def entity_f1(labels, logits):
    return compute_entity_f1(labels, logits.argmax(2))


def mean_iou(axis):
    return over_positions(metrics.jaccard_score, axis, average="macro")


def accuracy(axis):
    return over_positions(metrics.accuracy_score, axis)


WHOLE_JOBS = {
    "entities": (lambda: job(TOKENS, TOKEN_LABELS, tagger(names=TAGS), "entity-f1", 1_000), entity_f1),
    "masks": (lambda: job(IMAGES, MASKS, segmenter(), "miou", 1_000, ignore_index=255), mean_iou(1)),
    "molecules": (
        lambda: job(FEATURES, SPARSE_TAGS, seeded(nn.Linear, 3, 3), "auc", 1_000),
        over_tags(metrics.roc_auc_score),
    ),
}


@pytest.mark.parametrize("name", WHOLE_JOBS)
async def test_job_has_its_fields_score_everywhere_and_the_starter_script_wins(tmp_path, name):
    build, reference = WHOLE_JOBS[name]
    arguments, folder = build(), tmp_path / "project"
    draft = create(folder, **arguments)
    files, to_value = draft.artefacts, draft.measure.to_value
    assert zarathustra.check_project(folder).findings == tuple(load_findings(folder))

    model = run_starter_script(folder, EPOCHS=15, LEARNING_RATE=0.1, CHECKS=1)
    (scores,) = await score_test_set(files, draft.test_set, [model.read_bytes()])
    assert to_value(scores.champion_score) == pytest.approx(
        reference(*read_outputs(arguments, draft.test_set)), abs=1e-6
    )
    assert draft.prize.compute_reward(scores.gain_lower_bound) > 0

    count = files.spec.metadata.leaderboard.rows
    upload = predict_rows(files.spec, files.parameters, files.leaderboard, rows=count, base=files.base)
    shown, _ = build_public_split(files.spec, draft.leaderboard_labels, count).score_exactly(
        load(upload)["predictions"]
    )
    expected = reference(*read_outputs(arguments, files.leaderboard, draft.leaderboard_labels))
    assert to_value(shown) == pytest.approx(expected, abs=1e-6)

    rows, (labels, logits) = zarathustra.ModuleRows(folder), read_outputs(arguments, files.data)
    assert rows[slice(None)]["target"].shape == (len(labels), *arguments["data"][1].shape[1:])
    own = rows.score(lambda batch: arguments["module"](batch["x"]), range(len(labels)))
    assert to_value(own) == pytest.approx(reference(labels, logits), abs=1e-6)

    for graph in (zarathustra.load_predictor(folder).to_onnx(), convert_champion(files).files["model.onnx"]):
        (exported,) = onnxruntime.InferenceSession(graph).run(None, {"x": rows[slice(None)]["x"].numpy()})
        np.testing.assert_allclose(exported, logits, atol=1e-5)


def classes_first(module, x):
    return module(x).transpose(1, 2)


def squeezed(module, x):
    return module(x).squeeze(-1)


SQUARE_TOKENS, SQUARE_LABELS = TOKENS[:, :5], TOKEN_LABELS[:, :5]
RARE_TAGS = TAG_LABELS * [1, 1, 0]
LAYOUTS = {
    "log loss": (job(TOKENS, TOKEN_LABELS, tagger(), "log-loss"), log_loss),
    "NaN for tokens": (
        job(TOKENS, np.where(TOKEN_LABELS < 0, np.nan, TOKEN_LABELS), tagger(), "f1"),
        over_positions(metrics.f1_score, 2, average="macro"),
    ),
    "as many tokens as classes": (job(SQUARE_TOKENS, SQUARE_LABELS, tagger(), "accuracy"), accuracy(2)),
    "the same, classes first": (
        job(SQUARE_TOKENS, SQUARE_LABELS, tagger(), "accuracy", call=classes_first),
        accuracy(1),
    ),
    "mask with a channel": (job(IMAGES, MASKS[:, None], segmenter(), "miou", ignore_index=255), mean_iou(1)),
    "255 and -100 together": (
        job(IMAGES, np.where(FOREGROUND, -100, MASKS.astype(int)), segmenter(), "accuracy", ignore_index=255),
        accuracy(1),
    ),
    "mask with one logit": (job(IMAGES, FOREGROUND, segmenter(1), "miou"), mean_iou(None)),
    "accuracy of a small mask": (job(IMAGES, FOREGROUND, segmenter(1), "accuracy"), accuracy(None)),
    "one logit for each token": (job(TOKENS, TOKENS % 2, tagger(1), "accuracy", call=squeezed), accuracy(None)),
    "as many tags as features": (
        job(FEATURES, TAG_LABELS, seeded(nn.Linear, 3, 3), "accuracy"),
        lambda labels, logits: metrics.accuracy_score(labels, logits > 0),
    ),
    "None for tags": (
        job(FEATURES, np.where(np.isnan(SPARSE_TAGS), None, SPARSE_TAGS), seeded(nn.Linear, 3, 3), "f1"),
        over_tags(lambda true, logits: metrics.f1_score(true, logits > 0)),
    ),
    "tag that no row has": (
        job(FEATURES, RARE_TAGS, seeded(nn.Linear, 3, 3), "f1"),
        lambda labels, logits: metrics.f1_score(labels, logits > 0, average="macro", zero_division=0),
    ),
}


@pytest.mark.parametrize("name", LAYOUTS)
def test_layout_is_recognized(tmp_path, name):
    arguments, reference = LAYOUTS[name]
    draft = create(tmp_path / "p", **arguments)
    expected = reference(*read_outputs(arguments, draft.test_set))
    assert draft.measure.to_value(draft.estimates[0].score) == pytest.approx(expected, abs=2e-6)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (job(IMAGES, MASKS, segmenter(), "miou"), "has the value 255.*`ignore_index`"),
        (job(IMAGES, 255 * FOREGROUND, segmenter(1), "miou"), "divide the masks by 255"),
        (job(IMAGES, 255 * FOREGROUND, segmenter(2), "miou", ignore_index=255), "fewer than two classes"),
        (job(IMAGES, np.eye(3)[IMAGES.argmax(1)].transpose(0, 3, 1, 2), segmenter(), "miou"), r"one-hot.*argmax\(1\)"),
        (job(IMAGES, MASKS[:, :2, :3], segmenter(), "miou"), r"Labels of the shape \[2, 3\]"),
        (job(IMAGES, MASKS[:, 0, 0], segmenter(), "f1", ignore_index=255), "`ignore_index` is for"),
        (job(FEATURES, MASKS[:, 0, 0] % 3, nn.Linear(3, 3), "miou"), "logits for each token or pixel"),
        (job(TOKENS, TOKEN_LABELS, tagger(), "auc"), "use accuracy, f1, log-loss, miou, entity-f1"),
        (job(TOKENS, TOKEN_LABELS, tagger(), "entity-f1"), "needs the classes' IOB"),
        (job(TOKENS, TOKEN_LABELS, tagger(), "entity-f1", classes=[*TAGS[:4], "LOC"]), "'LOC' is no such tag"),
        (job(TOKENS, TOKEN_LABELS, tagger(), "f1", ignore_index="-100"), "must be an int"),
        (job(TOKENS, np.where(TOKEN_LABELS < 0, -100, TOKENS), tagger(30), "log-loss"), "can see that token"),
        (job(TOKENS, np.where(TOKEN_LABELS < 0, 0, TOKENS), tagger(30), "f1", ignore_index=0), "can see that token"),
    ],
)
def test_refusal_names_its_cause(tmp_path, arguments, message):
    with pytest.raises(Invalid, match=message):
        create(tmp_path / "p", **arguments)


def test_summary_estimates_no_margin_for_luck_from_a_tagger_that_finds_nothing(tmp_path):
    module = tagger(names=TAGS)
    module.weight.data[:, TAGS.index("O")] += 100
    draft = create(tmp_path / "p", **job(TOKENS, TOKEN_LABELS, module, "entity-f1", rows=700))
    assert "The margin for luck cannot be estimated" in draft.describe_gains()


def test_causal_language_model_with_shifted_labels_is_accepted(tmp_path):
    draft = create(tmp_path / "p", **job(TOKENS[:, :-1], TOKENS[:, 1:], tagger(30), "log-loss"))
    assert draft.notes["metric"] == (
        "log loss of 6 tokens or pixels in each row, with 30 classes; the module returns logits as positions × classes"
    )


def test_tags_come_from_the_column_that_the_labels_were_aligned_from_and_predictions_have_their_names(tmp_path):
    arguments = job(TOKENS, TOKEN_LABELS, tagger(), "entity-f1")
    training = TensorDataset(*map(torch.tensor, arguments["data"]))
    chunks, entities = (SimpleNamespace(feature=SimpleNamespace(names=list(names))) for names in (TAGS[:3], TAGS))
    training.features = {"chunk_tags": chunks, "ner_tags": entities}
    create(tmp_path / "p", **arguments | {"data": training})

    found = zarathustra.load_predictor(tmp_path / "p").predict({"x": TOKENS[:3]})

    expected = np.array(TAGS)[tagger()(torch.tensor(TOKENS[:3])).argmax(2)]
    assert found.values.tolist() == expected.tolist()
    assert found.to_csv().splitlines()[:2] == [",".join(f"target_{n}" for n in range(7)), ",".join(expected[0])]


def test_masks_are_predicted_in_their_shape_and_rare_classes_get_a_warning(tmp_path):
    masks = IMAGES.argmax(axis=1)
    masks[::40, 0, 0] = 3
    draft = create(tmp_path / "p", **job(IMAGES, masks, segmenter(5), "miou"))
    assert "Fewer than 10 hidden rows have these classes: 3 (" in " ".join(draft.warnings)
    assert draft.notes["not counted"].startswith("4, which no hidden row has")

    found = zarathustra.load_predictor(tmp_path / "p").predict({"x": IMAGES[:2], "target": np.full((2, 4, 6), np.nan)})

    np.testing.assert_array_equal(found.values, segmenter(5)(torch.tensor(IMAGES[:2])).argmax(1))
    assert found.to_csv().startswith("target_0_0,target_0_1,")


def test_few_validation_rows_are_scored_on_the_tags_that_they_have(tmp_path):
    arguments = job(FEATURES, TAG_LABELS, seeded(nn.Linear, 3, 3), "auc")
    create(tmp_path / "p", **arguments)
    rows = zarathustra.ModuleRows(tmp_path / "p")
    chosen = np.flatnonzero(rows[slice(None)]["target"][:, 2] == 0)
    batch, module = rows[chosen], arguments["module"]
    expected = metrics.roc_auc_score(batch["target"][:, :2], module(batch["x"]).detach()[:, :2])
    assert rows.score(lambda batch: module(batch["x"]), chosen) == round(1e6 * expected)


def follow(tmp_path, last, arguments, metric):
    """Return the draft of the round after the files `last`."""
    own = ModuleOptions(module=arguments["module"], test=arguments["test"], after=7)
    options = Options(deadline=4_000_000_000, metric=metric, has_module=True, is_invited=True)
    history = History(FinishedRound(last, b"", has_winner=False), {})
    own, options = continue_round(history.last, own, options)
    return build_draft(asyncio.run(build_module_parts(tmp_path, arguments["data"], own, options, history)), options)


def publish_by_column(tmp_path, arguments, metric):
    """Return the files of an `evaluator/6` that scores each column with this metric."""
    files = create(tmp_path / "p", **arguments).artefacts
    keys = {"format": "evaluator/6", "metric": metric} | ({"positive_class": 1} if metric == "binary_f1" else {})
    return replace(files, evaluator=json.dumps(json.loads(files.evaluator) | keys).encode())


@pytest.mark.parametrize(("old", "new"), [("f1", "binary_f1"), ("accuracy", "subset_accuracy")])
def test_next_round_never_changes_the_meaning_of_a_tag_metric_unless_it_is_named(tmp_path, old, new):
    arguments = job(FEATURES, TAG_LABELS, seeded(nn.Linear, 3, 3), "mean-accuracy")
    released = publish_by_column(tmp_path, arguments, old)

    named = follow(tmp_path, released, arguments, old)
    assert named.measure.metric == new
    assert f"{old} is now as in scikit-learn" in " ".join(named.warnings)
    if old == "accuracy":
        assert follow(tmp_path, released, arguments, None).measure.metric == old
    else:
        with pytest.raises(Invalid, match=r"competition 7 scored the mean of each column's .* pass `metric`"):
            follow(tmp_path, released, arguments, None)


def test_next_round_after_a_mask_that_was_scored_by_pixel_needs_a_metric(tmp_path):
    arguments = job(IMAGES, 1 * (IMAGES[:, 0] > IMAGES[:, 1]), segmenter(1), "auc")
    released = publish_by_column(tmp_path, arguments, "binary_f1")
    with pytest.raises(Invalid, match=r"of each token or pixel on its own.* pass `metric`"):
        follow(tmp_path, released, arguments, None)
    assert follow(tmp_path, released, arguments, "binary-f1").artefacts.spec.evaluator.goals[0].positions


def test_next_round_keeps_the_ignored_label(tmp_path):
    arguments = job(IMAGES, MASKS, segmenter(), "miou", ignore_index=255)
    files = create(tmp_path / "p", **arguments).artefacts
    (goal,) = follow(tmp_path, files, arguments, None).artefacts.spec.evaluator.goals
    assert (goal.metric, goal.ignored) == ("miou", 255)
