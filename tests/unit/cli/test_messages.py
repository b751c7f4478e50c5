"""Tests that the CLI's advice and summaries fit the situation."""

import pytest

from tests.kit.paths import ROOT
from zarathustra.cli.errors import describe_error
from zarathustra.core.errors import Outage, Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.measures import describe_evaluator
from zarathustra.relaying.responses import Ranking
from zarathustra.sdk.competitions.leaderboards import Leaderboards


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
    measure = describe_evaluator((ROOT / "examples/digits/evaluator.json").read_bytes())
    assert "no public leaderboard" in Leaderboards(measure, None, None).describe()
    assert "no public leaderboard" not in Leaderboards(measure, None, Ranking(0, is_over=True, rows=())).describe()
