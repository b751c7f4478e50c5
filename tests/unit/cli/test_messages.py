"""Tests that the CLI's advice and summaries fit the situation."""

import pytest

from tests.kit.paths import ROOT
from zarathustra.cli.errors import describe_error
from zarathustra.core.errors import Outage, Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.measures import describe_evaluator
from zarathustra.relaying.responses import Ranking
from zarathustra.sdk.competitions.leaderboards import Leaderboards
from zarathustra.sdk.evaluation.power_analysis import Advice
from zarathustra.sdk.publishing.check_report import _describe_advice

MEASURE = describe_evaluator((ROOT / "examples/digits/evaluator.json").read_bytes())


@pytest.mark.parametrize(
    ("error", "may_have_moved"),
    [
        (Retry(Reason.RPC_UNREACHABLE, "cannot reach the RPC endpoint", host="ml.example"), True),
        (Retry(Reason.RPC_TIMEOUT, "the RPC request timed out", host="ml.example"), True),
        (Retry(Reason.RPC_TIMEOUT, "the transaction was not mined in time"), False),
        (Outage(Reason.RPC_UNREACHABLE, "the disk is full", host="ml.example"), False),
    ],
)
def test_only_a_silent_server_suggests_a_new_address(error, may_have_moved):
    assert ("network add" in describe_error(error)) == may_have_moved


def test_missing_public_leaderboard_is_mentioned_only_until_there_is_a_ranking():
    assert "no public leaderboard" in Leaderboards(MEASURE, None, None).describe()
    assert "no public leaderboard" not in Leaderboards(MEASURE, None, Ranking(0, is_over=True, rows=())).describe()


@pytest.mark.parametrize(("skew", "expected"), [(0.3, []), (-3.0, ["worse"]), (3.0, ["better"])])
def test_check_mentions_outlying_rounds_only_if_there_are_some(skew, expected):
    row = _describe_advice(Advice(1_000, None, None, None, skew, None), MEASURE, None)["detects"]
    assert [word for word in ("worse", "better") if word in row] == expected
