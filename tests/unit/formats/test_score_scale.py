"""Tests for showing on-chain scores in the unit of an owner's own metric."""

import pytest

from zarathustra.formats.measures import describe_evaluator
from zarathustra.formats.score_scale import find_score_scale

CODE = "def evaluate(model, rng): ...\n"


def measure(best, scale, head=""):
    return describe_evaluator(
        f"{head}{CODE}ZARATHUSTRA_SCORE = { {'name': 'E', 'best': best, 'scale': scale} }".encode()
    )


@pytest.mark.parametrize(
    ("best", "scale", "value", "gain"),
    [
        (0, 1e9, "3.000e-9", "1.000e-12"),
        (-1.5, 10.0, "-1.200", "0.0001000"),
        (-76.4, 1e4, "-76.399700", "1.000e-7"),
        (1, -100.0, "0.9700", "0.00001000"),
    ],
)
def test_scores_and_gains_are_shown_in_the_owners_unit(best, scale, value, gain):
    found = measure(best, scale)
    assert (found.format_score(-3_000_000), found.format_gain(1_000)) == (f"E {value}", gain)


def test_evaluator_without_a_scale_shows_what_it_returns():
    assert describe_evaluator(f"LOSS_RANGE = 4\n{CODE}".encode()).format_score(-250_000) == "loss 0.2500"
    assert describe_evaluator(CODE.encode()).format_score(-250_000) == "score -0.2500"


def test_only_a_true_limit_rules_out_a_win():
    assert [measure(0, 1).find_headroom(score, 10) for score in (-50, -5, 5)] == [50, 10, None]
    assert measure(0, 1, "LOSS_RANGE = 4\n").find_headroom(-5, 10) == 5


@pytest.mark.parametrize(
    "entry",
    [
        b'"scale": 0',
        b'"scale": 1e999',
        b'"scale": 1' + b"0" * 320,
        b'"best": "1"',
        b'"best": print()',
        b'"best": ' + b"(" * 300,
        b'"name": "[a](https://b)"',
        b'"name": "\\x1b[2J"',
        b'"name": "\xff"',
        b"[]: 1",
    ],
    ids=lambda entry: ascii(entry[:20]),
)
def test_malformed_scale_is_ignored(entry):
    line = b'ZARATHUSTRA_SCORE = {"name": "a", "best": 0, "scale": 1, %b}'
    assert find_score_scale(line % b"")
    assert find_score_scale(line % entry) is None
