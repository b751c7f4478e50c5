"""Every metric's name means what it does in scikit-learn, in every kind of competition that offers it."""

from dataclasses import replace

import numpy as np
import pytest
import torch
from PIL import Image
from scipy import special, stats
from sklearn import metrics

import zarathustra
from zarathustra.authoring.competitions.creation import build_competition
from zarathustra.authoring.competitions.layout import lay_out_within_limits
from zarathustra.drafting.options import METRICS, Options
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.preprocessing import encode_preprocessing
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.strict_json import encode_document
from zarathustra.formats.work import scale_losses
from zarathustra.kinds.loading import load_table_and_split_keys
from zarathustra.scoring.holdout import score_rows

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")

POOLED = ("rmse", "rmsle")  # the one exception: a module takes the root of the mean over all its outputs, as torch does
ROWS, TRAINING = 400, 200
RANDOM = np.random.default_rng(0)
X = RANDOM.normal(size=(ROWS, 4)).astype(np.float32)
NOISY = X + RANDOM.normal(size=X.shape)
TARGETS = {
    "number": 9 + NOISY[:, :1],
    "numbers": (9 + NOISY[:, :3]) * [1, 2, 5],
    "two classes": (NOISY[:, :1] > 0.5).astype(int),
    "classes": NOISY.argmax(axis=1)[:, None],
    "tags": (NOISY[:, :3] > 0.8).astype(int),
}


def of_columns(function):
    return lambda true, found: np.mean([function(*pair) for pair in zip(true.T, found.T, strict=True)])


def of_classes(function, **options):
    return lambda true, logits: function(true[:, 0], logits.argmax(axis=1), **options)


def of_tags(function, **options):
    return lambda true, logits: function(true, logits > 0, **options)


def of_odds(function):
    return lambda true, logits: function(true[:, 0], logits[:, 1] - logits[:, 0])


FOR_NUMBERS = {
    "r2": metrics.r2_score,
    "mse": metrics.mean_squared_error,
    "mae": metrics.mean_absolute_error,
    "rmse": metrics.root_mean_squared_error,
    "rmsle": metrics.root_mean_squared_log_error,
    "mape": metrics.mean_absolute_percentage_error,
    "smape": lambda true, found: np.mean(2 * abs(true - found) / (abs(true) + abs(found))),
    "pearson": of_columns(lambda *pair: stats.pearsonr(*pair).statistic),
    "spearman": of_columns(lambda *pair: stats.spearmanr(*pair).statistic),
}
ORACLES = {
    "number": FOR_NUMBERS,
    "numbers": FOR_NUMBERS,
    "two classes": {
        "auc": of_odds(metrics.roc_auc_score),
        "average-precision": of_odds(metrics.average_precision_score),
        "binary-f1": of_classes(metrics.f1_score),
    },
    "classes": {
        "accuracy": of_classes(metrics.accuracy_score),
        "balanced-accuracy": of_classes(metrics.balanced_accuracy_score),
        "f1": of_classes(metrics.f1_score, average="macro"),
        "micro-f1": of_classes(metrics.f1_score, average="micro"),
        "matthews": of_classes(metrics.matthews_corrcoef),
        "quadratic-kappa": of_classes(metrics.cohen_kappa_score, weights="quadratic"),
        "log-loss": lambda true, logits: metrics.log_loss(true, special.softmax(logits, axis=1)),
        "map@2": lambda true, logits: np.mean([metrics.top_k_accuracy_score(true, logits, k=k) for k in (1, 2)]),
    },
    "tags": {
        "accuracy": of_tags(metrics.accuracy_score),
        "subset-accuracy": of_tags(metrics.accuracy_score),
        "mean-accuracy": lambda true, logits: 1 - metrics.hamming_loss(true, logits > 0),
        "f1": of_tags(metrics.f1_score, average="macro"),
        "binary-f1": of_tags(metrics.f1_score, average="macro"),
        "micro-f1": of_tags(metrics.f1_score, average="micro"),
        "auc": metrics.roc_auc_score,
        "average-precision": metrics.average_precision_score,
        "log-loss": of_columns(lambda true, logits: metrics.log_loss(true, special.expit(logits))),
    },
}


def name_targets(labels):
    return {f"y{column}": values for column, values in enumerate(labels.T)}


def lay_out(data, options):
    """Return the files of a kind that trains a baseline, without training one."""
    layout, _, _ = lay_out_within_limits(*load_table_and_split_keys(data, options), options)
    files = {
        "evaluator": encode_document(layout.evaluator),
        "preprocessing": encode_preprocessing(layout.preprocessing),
    }
    return ProjectSpec(architecture=layout.architecture, **files)


def create_table(labels, options, _folder, inputs=None):
    target, *others = targets = name_targets(labels)
    columns = (inputs or {f"x{column}": values for column, values in enumerate(X.T)}) | targets
    options = replace(options, target=target, other_targets=others)
    return (
        build_competition(columns, options).artefacts.spec if options.takes_predictions else lay_out(columns, options)
    )


def create_split_table(labels, options, folder):
    return create_table(labels, replace(options, is_predictions=True), folder)


def create_sentences(labels, options, folder):
    texts = [f"this is a sentence about item {row} and topic {row % 7} in plain words" for row in range(ROWS)]
    return create_table(labels, options, folder, {"text": texts})


def create_images(labels, options, folder):
    pixels = np.random.default_rng(1).integers(0, 256, (ROWS, 8, 8), np.uint8)
    for row, label in enumerate(labels[:, 0]):
        (folder / str(label)).mkdir(exist_ok=True)
        Image.fromarray(pixels[row]).save(folder / str(label) / f"{row}.png")
    return lay_out(folder, replace(options, image_size=8))


def create_solution(labels, options, folder):
    (folder / "test.csv").write_text("id,x\n" + "".join(f"{row},{X[row, 3]}\n" for row in range(ROWS)))
    solution = {"id": np.arange(ROWS)} | name_targets(labels)
    return build_competition(folder, replace(options, solution=solution, holdout=Options.holdout)).artefacts.spec


def create_module(labels, options, folder):
    torch.manual_seed(0)
    module = torch.nn.Linear(4, labels.max() + 1 if options.has_classes else labels.shape[1])
    rows = {"data": (X[:TRAINING], labels[:TRAINING]), "test": (X[TRAINING:], labels[TRAINING:])}
    draft = zarathustra.create_module_competition(
        folder / "p", **rows, module=module, metric=options.metric, invited=True, deadline="30d"
    )
    if options.metric in POOLED and labels.shape[1] > 1:
        assert "as in torch; scikit-learn would average" in draft.notes["metric"]
    return draft.artefacts.spec


KINDS = {
    "table": (create_table, ["number", "numbers", "two classes", "classes"]),
    "sentences": (create_sentences, ["two classes", "classes"]),
    "images": (create_images, ["two classes", "classes"]),
    "solution": (create_solution, list(TARGETS)),
    "split table": (create_split_table, list(TARGETS)),
    "module": (create_module, list(TARGETS)),
}
NIGHTLY = ("images", "split table")  # they are slower, and get their metric from the code of a table and a solution
CASES = [
    pytest.param(kind, task, metric, marks=[pytest.mark.slow] if kind in NIGHTLY else [])
    for kind, (_, tasks) in KINDS.items()
    for task in tasks
    for metric in ORACLES[task]
]


def test_every_metric_has_a_case():
    """Those of tokens and pixels exist only for modules, and are in `test_positions.py`."""
    offered = {option for option in METRICS if get_metric(option).top_k <= 2 and not get_metric(option).needs_positions}
    assert offered == {metric for oracles in ORACLES.values() for metric in oracles}


@pytest.mark.parametrize(("kind", "task", "metric"), CASES)
def test_score_is_that_of_scikit_learn(tmp_path, kind, task, metric):
    true, random = TARGETS[task], np.random.default_rng(1)
    options = Options(deadline=4_000_000_000, metric=metric, is_invited=True, holdout=0.5, has_classes="class" in task)
    spec = KINDS[kind][0](true, options, tmp_path)
    if "class" in task:
        outputs = np.eye(true.max() + 1)[true[:, 0]] + random.normal(size=(ROWS, true.max() + 1))
    elif task == "tags":
        outputs = true + random.normal(size=true.shape) - 1
    else:
        outputs = true * random.uniform(0.8, 1.3, true.shape)
    evaluator = scale_losses(spec.architecture, spec.evaluator) if spec.has_open_architecture else spec.evaluator

    found = spec.measure.to_value(score_rows(*evaluator.goals, outputs, true.astype(float)))

    if kind == "module" and metric in POOLED:
        true, outputs = true.ravel(), outputs.ravel()
    assert found == pytest.approx(ORACLES[task][metric](true, outputs), rel=1e-4, abs=1e-6)
