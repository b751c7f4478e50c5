"""`evaluator/9` scores positions and missing labels as scikit-learn does, and hostile files get a reason or a score."""

import json
from contextlib import suppress

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from safetensors.numpy import save
from scipy.special import softmax
from sklearn import metrics

from tests.kit.scoring.holdout import HIDDEN_ROWS, holdout_evaluator
from tests.kit.scoring.open_models import open_architecture
from tests.kit.scoring.positions import (
    LENGTH,
    ROWS,
    TAGGER,
    TAGS,
    WIDTH,
    build_table,
    compute_entity_f1,
    position_evaluator,
    tag_evaluator,
)
from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import mean_score
from zarathustra.core.types import MAX_SCORE_MICRO
from zarathustra.formats.evaluators.holdout import BLOCKS, split_blocks
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.metrics.positions import Positions
from zarathustra.formats.opt_in import list_used_formats
from zarathustra.formats.spec import ProjectSpec
from zarathustra.relaying.public_split import build_public_split, encode_predictions
from zarathustra.relaying.shuffled import looks_shuffled
from zarathustra.scoring.holdout import OUT_OF_RANGE, compute_lower_bound, join_blocks
from zarathustra.scoring.rows import RowScorer

LOGITS = build_table(1)[ROWS["text"]]
OUTPUTS = LOGITS.reshape(HIDDEN_ROWS, WIDTH)
LABELS = save({name: values for name, values in ROWS.items() if name != "text"})
POSITION_METRICS = ["accuracy", "cross_entropy", "f1", "miou", "entity_f1"]
KEYS = ["positions", "ignore", "targets", "target", "metric", "weight", "gain", "format", "positive_class"]
WORDS = [
    *POSITION_METRICS,
    "auroc",
    "rmse",
    "mean",
    "next_token",
    "first",
    "tags",
    "text",
    "labels + 0.5",
    "evaluator/8",
]
EDGES = [0, 1, 2, 3, 30, -100, 2**18, 10**400, 5.0, [], {}, None, True, ["O"], [""] * 5, [[]] * 5, *WORDS]
VALUES = st.sampled_from(EDGES) | st.integers() | st.text(max_size=4)


def build_spec(evaluator):
    return ProjectSpec(architecture=TAGGER, evaluator=evaluator, preprocessing=b"")


def score(evaluator, outputs=OUTPUTS, rows=ROWS):
    loaded = build_spec(evaluator).load_evaluator(save(rows), BLOCKS)
    (targets,) = loaded.compute_targets(loaded.data.tensors)
    measured = RowScorer.of(*loaded.goals).measure(outputs, targets)
    return join_blocks(build_spec(evaluator).architecture, loaded, measured.ravel()).scores


def score_positions_in_sklearn(metric, logits, labels, weights):
    if metric == "entity_f1":
        return compute_entity_f1(labels, logits.argmax(2), weights=weights)
    known = labels >= 0
    true, predicted, options = labels[known], logits.argmax(2)[known], {"sample_weight": weights[known.nonzero()[0]]}
    if metric == "cross_entropy":
        return -metrics.log_loss(true, softmax(logits[known], axis=1), **options)
    if metric == "accuracy":
        return metrics.accuracy_score(true, predicted, **options)
    return (metrics.f1_score if metric == "f1" else metrics.jaccard_score)(true, predicted, average="macro", **options)


@pytest.mark.parametrize("metric", POSITION_METRICS)
@pytest.mark.parametrize(("axis", "weight"), [("last", {}), ("first", {"weight": "weight"})])
def test_positions_score_as_in_sklearn_and_the_jackknife_omits_whole_rows(metric, axis, weight):
    outputs = OUTPUTS if axis == "last" else LOGITS.swapaxes(1, 2).reshape(OUTPUTS.shape)
    columns = LOGITS, ROWS["labels"], ROWS["weight"].astype(float) if weight else np.ones(HIDDEN_ROWS)
    scores = score(position_evaluator(metric, axis=axis, **weight), outputs)

    assert mean_score(scores) == pytest.approx(1e6 * score_positions_in_sklearn(metric, *columns), abs=1)
    first, last = (
        score_positions_in_sklearn(metric, *(np.delete(values, block, axis=0) for values in columns))
        for block in split_blocks(HIDDEN_ROWS)[:: BLOCKS - 1]
    )
    assert scores[0] - scores[-1] == pytest.approx(1e6 * (BLOCKS - 1) * (last - first), abs=2)


@settings(max_examples=50)
@given(st.integers(0, 2**32))
def test_entities_of_any_sequence_of_tags_follow_the_conll_rules(seed):
    names = ("O", "B-A", "I-A", "E-A", "S-A", "B-AB", "I-AB", "B", "I")
    labels, noise = np.random.default_rng(seed).integers(-1, len(names), (2, 9, 7))
    predicted = np.where(noise < 5, labels.clip(0), noise[::-1].clip(0))
    scorer = RowScorer(get_metric("entity_f1"), positions=Positions(len(names), False, names), ignored=-1)
    (found,) = scorer.score(scorer.measure_predictions(predicted * 1.0, labels * 1.0), np.empty((0, 0)), None)
    assert float(found) == pytest.approx(compute_entity_f1(labels, predicted, names))


@pytest.mark.parametrize(
    ("metric", "function"),
    [
        ("auroc", metrics.roc_auc_score),
        ("average_precision", metrics.average_precision_score),
        ("binary_f1", lambda true, logits, **options: metrics.f1_score(true, logits > 0, **options)),
        (
            "cross_entropy",
            lambda true, logits, **options: -metrics.log_loss(true, 1 / (1 + np.exp(-logits)), **options),
        ),
    ],
)
def test_each_tag_is_scored_on_the_rows_that_have_its_label(metric, function):
    expected = [
        function(true[true >= 0], logits[true >= 0], sample_weight=ROWS["weight"][true >= 0].astype(float))
        for true, logits in zip(ROWS["tags"].T, OUTPUTS.T, strict=True)
    ]
    assert mean_score(score(tag_evaluator(metric, weight="weight"))) == pytest.approx(1e6 * np.mean(expected), abs=1)


def test_metrics_that_join_the_tags_skip_missing_ones_too():
    tags, outputs = ROWS["tags"], np.where(ROWS["text"][:, :1] < 10, 2.0 * ROWS["tags"].clip(0) - 1, OUTPUTS)
    known = tags >= 0
    micro_f1 = metrics.f1_score(tags[known], outputs[known] > 0)
    all_right = ((tags == (outputs > 0)) | ~known).all(axis=1)[known.any(axis=1)].mean()
    assert mean_score(score(tag_evaluator("micro_f1"), outputs)) == round(1e6 * micro_f1)
    assert mean_score(score(tag_evaluator("subset_accuracy"), outputs)) == round(1e6 * all_right)


def test_f1_of_a_tag_that_no_row_has_is_defined_only_in_the_new_format():
    rows = ROWS | {"tags": ROWS["tags"].clip(0) * (np.arange(WIDTH) != 3).astype(np.int32)}
    document = json.loads(tag_evaluator("binary_f1"))
    del document["ignore"]
    expected = metrics.f1_score(rows["tags"], OUTPUTS > 0, average="macro", zero_division=0)
    assert mean_score(score(json.dumps(document).encode(), rows=rows)) == round(1e6 * expected)
    with pytest.raises(Invalid, match="one class, in column 3"):
        score(json.dumps(document | {"format": "evaluator/8"}).encode(), rows=rows)


@given(
    st.sampled_from([*map(position_evaluator, POSITION_METRICS), tag_evaluator("cross_entropy")]),
    st.dictionaries(st.sampled_from(KEYS), VALUES, max_size=1),
    st.dictionaries(st.sampled_from(["logits", "axis", "tags", "other"]), VALUES, max_size=1),
    st.sampled_from([*KEYS, *[""] * 9]),
    st.sampled_from([1, 1e38, -1e308]),
)
def test_hostile_file_is_rejected_or_has_a_score_that_can_be_shown(valid, changes, layout, removed, size):
    document = json.loads(valid)
    document.get("positions", {}).update(layout)
    evaluator = json.dumps({key: value for key, value in document.items() if key != removed} | changes).encode()
    with suppress(Invalid):
        scores = score(evaluator, size * OUTPUTS)
        assert max(map(abs, scores)) <= MAX_SCORE_MICRO
        assert build_spec(evaluator).measure.format_score(mean_score(scores)).isprintable()
    with suppress(Invalid):
        build_public_split(build_spec(evaluator), LABELS, HIDDEN_ROWS)


@pytest.mark.parametrize(
    "evaluator",
    [
        position_evaluator("f1", format="evaluator/8"),
        tag_evaluator(format="evaluator/8"),
        holdout_evaluator("miou", format="evaluator/8"),
        holdout_evaluator("miou", format="evaluator/9"),
        holdout_evaluator("accuracy", format="evaluator/9", ignore=-100),
        *(position_evaluator(metric) for metric in ("auroc", "rmse", "next_token")),
        *(position_evaluator(ignore=value) for value in (True, -100.0, 10**7, None)),
        *(position_evaluator(positions={"logits": logits, "axis": "last"}) for logits in (0, 7, 2**18 + 1)),
        position_evaluator(axis="middle"),
        position_evaluator(targets=LENGTH),
        position_evaluator(positions={"logits": 5, "axis": "last", "tags": TAGS}),
        position_evaluator("entity_f1", positions={"logits": 5, "axis": "last", "tags": TAGS[:4]}),
        position_evaluator("entity_f1", positions={"logits": 5, "axis": "last", "tags": [*TAGS[:4], "LOC"]}),
        tag_evaluator("rmse"),
    ],
)
def test_malformed_file_is_rejected_before_its_data_is_read(evaluator):
    with pytest.raises(Invalid) as raised:
        build_spec(evaluator).load_evaluator(b"", BLOCKS)
    assert raised.value.reason.code != "bad_data"


@pytest.mark.parametrize("metric", POSITION_METRICS)
@pytest.mark.parametrize(
    ("labels", "message"),
    [
        (np.where(ROWS["labels"] == 4, 5, ROWS["labels"]), "not a class"),
        (np.where(ROWS["labels"] < 0, -1, ROWS["labels"]), "not a class"),
        (np.where(np.arange(HIDDEN_ROWS)[:, None] < 9, ROWS["labels"], -100), "too few rows have a label"),
    ],
)
def test_labels_that_leave_the_metric_undefined_fail_for_every_model(metric, labels, message):
    for outputs in (OUTPUTS, -OUTPUTS):
        with pytest.raises(Invalid, match=message):
            score(position_evaluator(metric), outputs, ROWS | {"labels": labels})


def test_huge_logits_get_the_worst_score():
    assert score(position_evaluator("cross_entropy"), 1e308 * OUTPUTS) == OUT_OF_RANGE


def test_format_needs_an_opt_in_a_fixed_architecture_and_totals_that_fit():
    assert list_used_formats(TAGGER, position_evaluator()) == ["evaluator/9"]
    one_logit = holdout_evaluator("miou", format="evaluator/9", positions={"logits": 1, "axis": "last"})
    with pytest.raises(Invalid, match="need a fixed architecture"):
        ProjectSpec(architecture=open_architecture(), evaluator=one_logit).load_evaluator(b"", BLOCKS)
    with pytest.raises(Invalid, match="too many totals"):
        build_spec(position_evaluator(holdout={"rows": 600_000, "codec": "raw"})).load_evaluator(b"", BLOCKS)


@pytest.mark.parametrize("metric", POSITION_METRICS)
def test_leaderboard_has_the_operators_score_from_classes_or_logits(metric):
    split = build_public_split(build_spec(position_evaluator(metric)), LABELS, HIDDEN_ROWS)
    predictions = split.scorer.to_predictions(OUTPUTS)
    assert predictions.shape[1] == split.columns == (WIDTH if metric == "cross_entropy" else LENGTH)
    assert split.score_exactly(predictions)[0] == mean_score(score(position_evaluator(metric)))
    assert [looks_shuffled(split, encode_predictions(rows)) for rows in (predictions, predictions[::-1])] == [
        False,
        True,
    ]


@pytest.mark.parametrize("value", [-1, 0.5, len(TAGS), 3e38])
@pytest.mark.parametrize("metric", ["accuracy", "miou", "entity_f1"])
def test_leaderboard_refuses_a_wrong_class_even_where_a_label_is_missing(metric, value):
    """Otherwise, the refusal would tell an entrant which labels are missing."""
    split = build_public_split(build_spec(position_evaluator(metric)), LABELS, HIDDEN_ROWS)
    with pytest.raises(Invalid, match="not a class"):
        split.score(encode_predictions(np.where(ROWS["labels"] < 0, value, 0)))


@pytest.mark.parametrize("metric", POSITION_METRICS)
def test_equally_good_models_get_no_proof_although_a_rows_errors_go_together(metric):
    """Each model is wrong on whole rows, so a bound that took their 24 positions for independent would overclaim."""
    random, draws = np.random.default_rng(0), 40
    spec = build_spec(position_evaluator(metric))
    loaded = spec.load_evaluator(save(ROWS), BLOCKS)
    scorer, labels = RowScorer.of(*loaded.goals), np.tile(ROWS["labels"], 4).astype(float)
    right, wrong = (scorer.measure(np.tile(outputs, 4), labels) for outputs in (OUTPUTS, OUTPUTS[::-1]))
    choices = random.random((draws, HIDDEN_ROWS, 1)) < 0.7
    runs = [join_blocks(spec.architecture, loaded, np.where(is_right, right, wrong)).scores for is_right in choices]
    proofs = [compute_lower_bound(first, second) > 0 for first in runs for second in runs if first is not second]
    assert np.mean(proofs) < 0.005
    assert compute_lower_bound(runs[0], join_blocks(spec.architecture, loaded, right).scores) > 0
