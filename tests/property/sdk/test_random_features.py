"""Tests that a random row-wise pandas function is either refused, or equal to pandas on rows that training lacks."""

from collections import Counter

import numpy as np
import pytest

from tests.kit.random_features import write_function
from tests.kit.shops import TABLE
from tests.kit.sizes import sizes
from tests.kit.tracing import compute, draw_unseen, find_wrong_rows, run_in_pandas
from zarathustra.converters.tabular.new_rows import is_covered
from zarathustra.core.errors import Invalid

pytestmark = pytest.mark.filterwarnings("ignore")
TOLERANCE = 1e-3


def judge(seed: int) -> str:
    """Return what becomes of one function. Fails if its conversion differs silently."""
    (source, code), x = write_function(seed), draw_unseen(seed)
    try:
        expected = run_in_pandas(code, x)
    except ArithmeticError, AttributeError, TypeError, ValueError:
        return "fails in pandas"
    try:
        found, columns = compute(code, x, [name for name in TABLE if name in source])
    except Invalid as refusal:
        assert "line " in refusal.message, source  # noqa: PT017
        return "refused"
    is_wrong = find_wrong_rows(found, expected, TOLERANCE)
    if columns.warnings:
        is_wrong &= is_covered(x, columns)
    if not is_wrong.any():
        return "equal, with a warning" if columns.warnings else "equal"
    for change in np.random.default_rng(seed).uniform(-1e-6, 1e-6, (16, x.shape[1])):
        nudged = run_in_pandas(code, np.where(x % 1 == 0, x, x * (1 + change)).astype(np.float32))
        is_wrong &= ~find_wrong_rows([one.astype(np.float32) for one in nudged], expected, TOLERANCE)
    assert not is_wrong.any(), f"seed {seed}: {source} differs on {x[is_wrong][0].tolist()}"
    return "equal but for rounding"


@sizes("count", 20, 1000)
def test_random_function_is_refused_or_equal_to_pandas_on_unseen_rows(count: int) -> None:
    outcomes = Counter(map(judge, range(count)))
    assert outcomes["equal"] >= 0.8 * count, outcomes
