"""Tests that a new competition gets only a metric that fits its target."""

from typing import Any

import numpy as np
import pytest

from zarathustra.core.errors import Invalid
from zarathustra.drafting.metric_choice import choose_scoring
from zarathustra.formats.preprocessing import Target

PRICES = np.array([3.0, 1.0, 2.0])


def choose(metric: str | None, classes: tuple[str, ...] = (), targets: Any = PRICES, **changes: Any) -> dict[str, Any]:
    options = {"metric": metric, "positive_class": None, "weight": None, "is_raw": True, **changes}
    return choose_scoring(Target("y", classes), np.arange(len(classes)) if classes else targets, **options)


def test_evaluator_gets_only_the_keys_that_its_metric_needs() -> None:
    assert choose(None) == {"metric": "rmse"}
    assert choose("log-loss", ("a", "b")) == {"metric": "cross_entropy"}
    assert choose("rmsle") == {"metric": "rmsle"}
    assert choose("mae", targets=np.eye(3), weight="w") == {"metric": "mae", "targets": 3, "weight": "w"}
    assert choose("quadratic-kappa", ("2", "9", "10")) == {"metric": "quadratic_kappa"}


@pytest.mark.parametrize(
    ("classes", "name", "number"),
    [
        (("0", "1"), None, 1),
        (("No", "Yes"), None, 1),
        (("0", "1"), "0", 0),
        (("fraud", "ok"), "Fraud", 0),
        (("0", "1"), "False", 0),
        (("0", "1"), "True", 1),
    ],
)
def test_positive_class_is_named_or_obvious(classes: tuple[str, ...], name: str | None, number: int) -> None:
    assert choose("binary-f1", classes, positive_class=name)["positive_class"] == number


@pytest.mark.parametrize(
    ("metric", "options", "message"),
    [
        ("rmsle", {"targets": -PRICES}, "negative targets, such as -3"),
        ("mape", {"targets": PRICES - 1}, "0 in some rows: use smape"),
        ("smape", {"is_raw": False}, "open architecture"),
        ("smape", {"classes": ("a", "b")}, "is for a numeric target"),
        ("subset-accuracy", {"classes": ("a", "b")}, "several columns of 0 and 1"),
        ("balanced-accuracy", {}, "is for classes"),
        ("average-precision", {"classes": ("a", "b", "c")}, "is for two classes"),
        ("quadratic-kappa", {"classes": ("high", "low", "medium")}, "order of the classes.*and add `classes=True`"),
        ("binary-f1", {"classes": ("fraud", "ok")}, "needs a `positive_class` .*, which is 'fraud' or 'ok'"),
        ("binary-f1", {"classes": ("0", "1"), "positive_class": "2"}, "needs a `positive_class`"),
        ("auc", {"classes": ("0", "1"), "positive_class": "1"}, "only for the metrics"),
    ],
)
def test_metric_that_does_not_fit_the_target_is_rejected(metric: str, options: dict[str, Any], message: str) -> None:
    with pytest.raises(Invalid, match=message):
        choose(metric, **options)
