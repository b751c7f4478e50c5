"""`evaluator/11` scores listed classes and tags as scikit-learn's `labels=` does, and skips undefined tags."""

import json
from contextlib import suppress

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from safetensors.numpy import save
from sklearn import metrics

from tests.kit.scoring.holdout import HIDDEN_ROWS, holdout_evaluator
from tests.kit.scoring.open_models import open_architecture
from tests.kit.scoring.positions import ROWS, TAGGER, WIDTH, build_table, position_evaluator, tag_evaluator
from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import mean_score
from zarathustra.core.reasons import Reason
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.opt_in import list_used_formats
from zarathustra.formats.spec import ProjectSpec
from zarathustra.scoring.holdout import join_blocks
from zarathustra.scoring.rows import RowScorer

LOGITS = build_table(1)[ROWS["text"]]
OUTPUTS = LOGITS.reshape(HIDDEN_ROWS, WIDTH)
NEW = {"format": "evaluator/11"}
ONE_LOGIT = {"target": "tags", "positions": {"logits": 1, "axis": "last"}}


def load(evaluator, data=b"", architecture=TAGGER):
    return ProjectSpec(architecture=architecture, evaluator=evaluator, preprocessing=b"").load_evaluator(data, BLOCKS)


def score(evaluator, outputs=OUTPUTS, rows=ROWS):
    loaded = load(evaluator, save(rows))
    (targets,) = loaded.compute_targets(loaded.data.tensors)
    measured = RowScorer.of(*loaded.goals).measure(outputs, targets)
    return join_blocks(ProjectSpec(architecture=TAGGER).architecture, loaded, measured.ravel()).scores


def approximately(value):
    return pytest.approx(1e6 * value, abs=1)


@pytest.mark.parametrize(("metric", "function"), [("f1", metrics.f1_score), ("miou", metrics.jaccard_score)])
@pytest.mark.parametrize("listed", [[1], [0, 2, 3], [1, 4]])
def test_listed_classes_of_positions_count_as_far_as_the_rows_have_them(metric, function, listed):
    labels = np.where(ROWS["labels"] == 4, 0, ROWS["labels"])
    known, weights = labels >= 0, np.broadcast_to(ROWS["weight"][:, None], labels.shape)
    options = {"labels": [label for label in listed if label != 4], "average": "macro", "sample_weight": weights[known]}
    found = score(position_evaluator(metric, labels=listed, weight="weight", **NEW), rows=ROWS | {"labels": labels})
    assert mean_score(found) == approximately(function(labels[known], LOGITS.argmax(2)[known], **options))


@pytest.mark.parametrize("positive", [0, 1])
def test_binary_f1_of_positions_is_dice(positive):
    known = ROWS["tags"] >= 0
    found = score(position_evaluator("binary_f1", positive_class=positive, **ONE_LOGIT, **NEW))
    assert mean_score(found) == approximately(
        metrics.f1_score(ROWS["tags"][known], (OUTPUTS > 0)[known], pos_label=positive)
    )


@pytest.mark.parametrize(("metric", "average"), [("f1", "macro"), ("micro_f1", "micro")])
@settings(max_examples=10, deadline=None)
@given(listed=st.sets(st.integers(0, 4), min_size=1))
def test_listed_classes_of_rows_count_as_in_scikit_learn(metric, average, listed):
    labels, logits = ROWS["text"][:, 0] % 5, LOGITS[:, 0]
    scorer = RowScorer(get_metric(metric), labels=tuple(sorted(listed)))
    (found,) = scorer.score(logits, labels[:, None].astype(float), ROWS["weight"].astype(float))
    options = {"labels": sorted(listed), "average": average, "sample_weight": ROWS["weight"]}
    assert found == pytest.approx(metrics.f1_score(labels, logits.argmax(1), **options))


@pytest.mark.parametrize("listed", [[3], [0, 7, 29]])
@pytest.mark.parametrize(("metric", "average"), [("binary_f1", "macro"), ("micro_f1", "micro")])
def test_listed_tags_count_as_in_scikit_learn(metric, average, listed):
    tags = ROWS["tags"].clip(0)
    found = score(tag_evaluator(metric, labels=listed, **NEW), rows=ROWS | {"tags": tags})
    assert mean_score(found) == approximately(metrics.f1_score(tags, OUTPUTS > 0, labels=listed, average=average))


def test_tag_is_skipped_unless_its_metric_is_defined_without_any_one_block():
    tags = ROWS["tags"].copy()
    tags[:, 0], tags[:, 1], tags[:, 2], tags[:, 3] = 0, -100, 0, 0
    tags[:2, 2] = tags[[0, -1], 3] = 1  # in one block, and in two
    rows, columns = ROWS | {"tags": tags}, list(zip(tags.T, OUTPUTS.T, strict=True))[3:]
    expected = np.mean([metrics.roc_auc_score(true[true >= 0], found[true >= 0]) for true, found in columns])

    assert mean_score(score(tag_evaluator(**NEW), rows=rows)) == approximately(expected)
    for evaluator in (tag_evaluator(), tag_evaluator(labels=[0, 1, 2], **NEW)):
        with pytest.raises(Invalid, match="undefined for one class, in column 0"):
            score(evaluator, rows=rows)


def test_stray_label_does_not_pass_for_an_undefined_tag():
    tags = ROWS["tags"].copy()
    tags[0, 0] = 2
    with pytest.raises(Invalid, match="neither 0 nor 1"):
        score(tag_evaluator(**NEW), rows=ROWS | {"tags": tags})


def test_rows_without_a_listed_class_fail_for_every_model():
    rows = ROWS | {"labels": ROWS["labels"].clip(max=3)}
    for outputs in (OUTPUTS, -OUTPUTS):
        with pytest.raises(Invalid, match="too few rows have a class that counts"):
            score(position_evaluator(labels=[4], **NEW), outputs, rows)


@pytest.mark.parametrize("evaluator", [position_evaluator("f1"), position_evaluator("entity_f1"), tag_evaluator()])
def test_file_of_the_earlier_format_keeps_its_score_under_the_new_name(evaluator):
    renamed = json.dumps(json.loads(evaluator) | NEW).encode()
    assert score(renamed) == score(evaluator)
    assert list_used_formats(TAGGER, renamed) == ["evaluator/11"]


@pytest.mark.parametrize(
    "evaluator",
    [
        position_evaluator(labels=[1]),
        position_evaluator("binary_f1", positive_class=1, **ONE_LOGIT),
        tag_evaluator(targets=257),
        tag_evaluator(targets=2049, **NEW),
        position_evaluator("binary_f1", positive_class=1, **NEW),
        position_evaluator("binary_f1", positive_class=1, labels=[1], **ONE_LOGIT, **NEW),
        *(position_evaluator(metric, labels=[1], **NEW) for metric in ("accuracy", "cross_entropy", "entity_f1")),
        *(position_evaluator(labels=labels, **NEW) for labels in ([], [5], [-1], [1, 1], [2, 1], [True], [1.0], 1)),
        tag_evaluator(labels=[WIDTH], **NEW),
        tag_evaluator("subset_accuracy", labels=[1], **NEW),
    ],
)
def test_malformed_file_is_rejected_before_its_data_is_read(evaluator):
    with pytest.raises(Invalid) as raised:
        load(evaluator)
    assert raised.value.reason is not Reason.BAD_DATA


def test_labels_need_a_fixed_architecture():
    with pytest.raises(Invalid, match="labels need a fixed architecture"):
        load(holdout_evaluator("f1", labels=[1], **NEW), architecture=open_architecture())


@settings(max_examples=60, deadline=None)
@given(
    st.sampled_from(["f1", "micro_f1", "miou", "cross_entropy", "rmse", "map@2", "subset_accuracy"]),
    st.sampled_from([position_evaluator, tag_evaluator]),
    st.lists(st.integers(-1, WIDTH) | st.sampled_from([None, "1", [], 10**400]), max_size=2),
)
def test_hostile_list_is_rejected_or_has_a_score(metric, build, labels):
    with suppress(Invalid):
        assert len(score(build(metric, labels=labels, **NEW))) == BLOCKS
