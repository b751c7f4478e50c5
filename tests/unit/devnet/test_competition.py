"""Tests of the demo's check that bonds are refunded."""

from itertools import repeat
from types import SimpleNamespace
from unittest.mock import AsyncMock

from devnet import competition


def make_reader(bonds):
    """Return a reader with one refunded claim, and one whose bond takes the next value at each read."""
    reads = ([SimpleNamespace(bond=0), SimpleNamespace(bond=bond)] for bond in bonds)
    return SimpleNamespace(holdout=SimpleNamespace(fetch_claims=AsyncMock(side_effect=reads)))


async def test_refund_that_follows_the_prize_passes(monkeypatch):
    monkeypatch.setattr(competition, "POLL_SECONDS", 0)
    assert await competition.wait_for_refunds(make_reader([5, 5, 0]), 1)


async def test_bond_that_is_never_refunded_fails(monkeypatch):
    monkeypatch.setattr(competition, "REFUND_SECONDS", 0)
    assert not await competition.wait_for_refunds(make_reader(repeat(5)), 1)
