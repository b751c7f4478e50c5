"""Tests that inputs which give the target away are named, and that merely useful ones are not."""

import re

import numpy as np
import pandas as pd
import pytest

from tests.kit.prediction_files import DEADLINE, build, make_solution, write_data
from zarathustra.authoring.competitions.creation import build_competition
from zarathustra.core.errors import Invalid
from zarathustra.datasets.splits import Split
from zarathustra.drafting.leakage import warn_about_leakage
from zarathustra.drafting.options import Options

pytest_plugins = ["tests.kit.short_boosting"]

ROWS = 1_000
RANDOM = np.random.default_rng(0)
A, B, C = RANDOM.lognormal([2, 4, 3], 1, (ROWS, 3)).round().T + 1
NOISE, CHANCE, START = RANDOM.normal(size=ROWS), RANDOM.random(ROWS), RANDOM.uniform(0, 1e5, ROWS)
CODES = RANDOM.integers(0, 40, ROWS)
INPUTS = {"a": A, "b": B, "c": C, "constant": np.ones(ROWS), "empty": np.full(ROWS, np.nan)}
INPUTS |= {f"x{number}": RANDOM.normal(size=ROWS) for number in range(20)}

CASES = {  # the target, further inputs, and those that leak
    "sum": (A + B, {}, "a b"),
    "weighted sum": (3 * A - B / 2 + C + 7, {}, "a b c"),
    "rounded ratio": ((B / A).round(2), {}, "a b"),
    "product": (A * B, {}, "a b"),
    "logarithm of a sum": (np.log1p(A + B), {}, "a b"),
    "duration": (9 * CHANCE, {"start": START, "end": START + 9 * CHANCE}, "start end"),
    "typos": (np.where(CHANCE < 0.03, C, A + B), {}, "a b"),
    "gaps": (A + B, {"b": np.where(CHANCE < 0.3, np.nan, B)}, "a b"),
    "mostly zero": ((A + B) * (CHANCE < 0.08), {"a": A * (CHANCE < 0.08), "b": B * (CHANCE < 0.08)}, "a b"),
    "two leaks": (A + B, {"root": np.sqrt(A + B)}, "root a b"),
    "category": (CODES % 3 == 0, {"code": CODES.astype(str).astype(object)}, "code"),
    "missing value": (CHANCE < 0.2, {"left on": np.where(CHANCE < 0.2, START, np.nan)}, "left on"),
    "threshold": (A + C > 40, {}, "a c"),
    "winner": (np.array(["draw", "home", "away"], object)[np.sign(A - C).astype(int)], {}, "a c"),
    "noisy sum": ((A + B) * (1 + NOISE / 10), {}, ""),
    "noisy threshold": (np.log(A / C) > NOISE / 3, {}, ""),
    "mostly right": (NOISE > 0, {"guess": 1.0 * ((NOISE > 0) ^ (CHANCE < 0.07))}, ""),
    "rare class": (CHANCE < 0.005, {}, ""),
    "rare amounts": (B * (CHANCE < 0.05), {}, ""),
    "shared outlier": (np.append(1e9, NOISE[1:]), {"a": np.append(1e9, A[1:])}, ""),
}


@pytest.mark.parametrize("case", CASES)
def test_exactly_the_leaking_inputs_are_named(case):
    target, more, expected = CASES[case]
    split = Split(np.arange(700), np.arange(700, ROWS))
    found = warn_about_leakage(INPUTS | more, {"y": target}, split, has_classes=target.dtype != float)
    assert " ".join(name for one in found for name in re.findall("'(.+?)'", one)[1:]) == expected


@pytest.mark.usefixtures("short_boosting")
@pytest.mark.parametrize("kind", ["models", "one table", "solution"])
def test_parts_of_a_total_are_refused_until_they_are_dropped_or_kept(tmp_path, kind):
    inputs = {"a": A, "b": B, "c": C}
    make_solution(ROWS, **inputs).to_csv(write_data(tmp_path) / "test.csv", index=False)

    def count_warnings(**options):
        if kind == "solution":
            draft = build(tmp_path, make_solution(ROWS, y=A + B), **options)
        else:
            setup = Options(deadline=DEADLINE, target="y", is_predictions=kind == "one table", **options)
            draft = build_competition(pd.DataFrame(inputs | {"y": A + B}), setup)
        return sum("'a' and 'b'" in one for one in draft.warnings)

    for options in ({}, {"kept": ["a", "c"]}):
        with pytest.raises(Invalid, match=r"'a' and 'b'.*`keep` \(--keep\)"):
            count_warnings(**options)
    assert count_warnings(kept=["A", "b"]) == 0
    assert count_warnings(is_invited=True) == 1
    if kind != "solution":
        assert count_warnings(dropped=["b"]) == 0
