"""Tests of how the final ranking combines claims on chain with relayers' scores."""

from types import SimpleNamespace

import pytest

from services.portal.projection.standings import ChainResults, build_standings
from zarathustra.relaying.responses import Evidence

CLAIMANT, RIVAL = "0x" + "11" * 20, "0x" + "22" * 20


def report(account, score, evidence=Evidence.CHECKED):
    return SimpleNamespace(account=bytes.fromhex(account[2:]), score=score, evidence=evidence, gain=None)


@pytest.mark.parametrize(
    ("are_bounds", "reported", "expected"),
    [
        (True, report(CLAIMANT, 150), (1, 150, "RELAYER")),
        (True, report(CLAIMANT, 105), (2, 110, "CLAIM")),
        (True, report(CLAIMANT, 150, Evidence.SELF_REPORTED), (2, 110, "CLAIM")),
        (False, report(CLAIMANT, 150), (2, 110, "CLAIM")),
    ],
)
def test_only_a_higher_checked_score_replaces_a_claimed_bound(are_bounds, reported, expected):
    claim = SimpleNamespace(author=CLAIMANT, gain=10, status="STANDING", submission_index=None)
    chain = ChainResults({CLAIMANT: 1, RIVAL: 1}, [claim], baseline=100, are_claims_bounds=are_bounds)

    [row] = [row for row in build_standings(chain, (), [reported, report(RIVAL, 130)]) if row.account == CLAIMANT]

    assert (row.place, row.score, row.source) == expected
    assert row.claim is claim
