"""Tests for the defences against luck that `project init` sets: hidden rows, the margin, and invitations."""

from dataclasses import replace
from pathlib import Path

import numpy as np
import pytest

from zarathustra.core.errors import Invalid
from zarathustra.formats.metadata import parse_metadata
from zarathustra.sdk.competitions.creating.creation import Options, build_competition, init_competition
from zarathustra.sdk.competitions.creating.margins import choose_margin
from zarathustra.sdk.competitions.host.roster_keys import assign_keys
from zarathustra.sdk.competitions.host.rosters import load_roster
from zarathustra.sdk.projects.prize_and_bond import find_prize
from zarathustra.sdk.projects.quotes import compute_reward
from zarathustra.sdk.publishing.folders import load_project

OPTIONS = Options(deadline=4_000_000_000, target="price", baseline="linear", prize="2 ETH")


def build_table(rows: int) -> dict[str, np.ndarray]:
    size, noise = np.random.default_rng(0).normal(size=(2, rows))
    return {"size": size, "price": size + noise}


def test_large_test_set_is_hidden_in_full_and_gets_a_margin(tmp_path: Path) -> None:
    draft = init_competition(tmp_path / "a", build_table(20_000), replace(OPTIONS, holdout=0.8))
    terms, margin = load_project(tmp_path / "a").terms, draft.prize.min_gain

    assert (draft.measure.test_rows, draft.warnings) == (16_000, [])
    assert 100 < margin == find_prize(terms, terms.guaranteed).min_gain < 7_000
    assert draft.prize.compute_reward(margin - 1) == compute_reward(terms, margin - 1) == 0
    assert draft.prize.compute_reward(margin) == compute_reward(terms, margin) > terms.guaranteed

    (tmp_path / "a" / "terms.toml").write_bytes(draft.terms.replace(b"margin = 0.00", b"margin = 0.02"))
    with pytest.raises(Invalid, match=r"must be at most 0\.01"):
        load_project(tmp_path / "a")


@pytest.mark.parametrize("luck, loss, margin", [(990, 100_000, 990), (1_000, 100_000, 1), (11_000, 2_000_000, 1)])
def test_margin_stays_below_one_percent_and_the_limit_of_the_contract(luck: int, loss: int, margin: int) -> None:
    assert choose_margin(luck, loss, lambda: luck) == margin


def test_luck_just_above_one_percent_gets_the_largest_margin_and_a_warning() -> None:
    table, options = build_table(4_000), replace(OPTIONS, holdout=0.225)
    public, invited = (build_competition(table, replace(options, is_invited=one)) for one in (False, True))

    assert 0.0099 < public.prize.min_gain / -parse_metadata(public.artefacts.metadata).baseline_score < 0.01
    assert "The margin stops it more often than not" in public.warnings[0]
    assert invited.prize.min_gain == 1


def test_small_test_set_gets_a_warning_with_the_remedies_instead_of_a_margin() -> None:
    table = build_table(1_200)
    table["price"] = table["price"] > 0
    public, invited = (build_competition(table, replace(OPTIONS, is_invited=one)) for one in (False, True))

    assert public.prize.min_gain == invited.prize.min_gain == 1
    assert "% of your 2 ETH" in public.warnings[0]
    assert "more rows, or use `metric='log-loss'` (--metric log-loss), or limit entries with" in public.warnings[0]
    assert "an invited entrant can win 1 ETH" in invited.warnings[0]


def test_class_deposits_only_fees(tmp_path: Path) -> None:
    options = replace(OPTIONS, prize=None, is_invited=True, entries=2)
    draft = init_competition(tmp_path / "a", build_table(2_000), options)
    project = load_project(tmp_path / "a")

    assert (project.terms.pool, project.terms.budget, project.terms.invited_entries) == (0, 4 * project.terms.fee, 2)
    assert project.leaderboard_labels
    assert "Entries are ranked" in draft.describe_gains()


@pytest.mark.parametrize("people", [0, -1, 10**12, [], [" "], ["Ada", " ada"]])
def test_empty_huge_or_ambiguous_list_of_invitees_is_rejected(people: int | list[str]) -> None:
    with pytest.raises(Invalid):
        assign_keys(load_roster(people))
