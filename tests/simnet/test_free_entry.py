"""Runs a few histories of free entry with real relayers, and tests that the invariants notice a broken one."""

from collections.abc import Iterator
from functools import partial

import pytest

from tests.kit.free_entry.chain import Network, open_network
from tests.kit.free_entry.history import run_scenario
from tests.kit.free_entry.scenario import HOUR, Kind, Scenario, Submission, generate_scenario
from tests.kit.people.contributors import Contributors
from tests.kit.people.history import run_people
from tests.kit.people.term import Term
from tests.kit.sizes import slow_except

SEEDS = (5, 21, 34, 47, 57)  # in 57, a reorg undoes a refund and a transfer long after the end


@pytest.fixture(scope="module")
def network(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Network]:
    with open_network(tmp_path_factory.mktemp("free-entry")) as opened:
        yield opened


@pytest.mark.parametrize("seed", SEEDS)
def test_prize_arrives_in_the_best_entrants_wallet(network: Network, seed: int) -> None:
    result = run_scenario(network, generate_scenario(seed))
    assert (result.breaches, result.outcome) == ((), "free entry won"), str(result)


def test_seeds_cover_every_kind_of_fault() -> None:
    assert {fault.kind for seed in SEEDS for fault in generate_scenario(seed).faults} == set(Kind)


@pytest.mark.parametrize(
    ("step", "breaches"),
    [
        ("scoring", ["is ranked with None"]),
        ("duties", ["the winner's is None", "an honest relayer is FAILED"]),
        ("withdrawals", ["the winner's wallet has 0"]),
    ],
)
def test_relayer_that_leaves_out_a_step_is_detected(network: Network, step: str, breaches: list[str]) -> None:
    result = run_scenario(network, Scenario(0, (Submission(HOUR, 0, 1_000),)), lambda relayer: relayer.steps.pop(step))
    assert all(text in str(result) for text in breaches), str(result)


@pytest.mark.parametrize("seed", slow_except([1, 2, 3, 358], 1, 358))  # 358 replays a replaced entry's upload
def test_what_an_entrant_was_last_told_is_what_happens(network: Network, seed: int) -> None:
    result = run_people(network, seed)
    assert not result.breach, str(result)


@pytest.mark.parametrize("seed", [2, 3, 9])  # together they have every ending
def test_each_grade_is_that_students_or_says_why_not(network: Network, seed: int) -> None:
    result = run_people(network, seed, Term)
    assert not result.breach, str(result)


def test_term_under_the_rules_of_release_0_6_0_loses_a_grade(network: Network) -> None:
    assert "should have" in run_people(network, 7, partial(Term, host_grades=False)).breach


@pytest.mark.parametrize("seed", [1, 2])
def test_contributor_who_improves_on_the_pulled_champion_loses_at_most_one_fee(network: Network, seed: int) -> None:
    result = run_people(network, seed, Contributors)
    assert not result.breach, str(result)


@pytest.mark.parametrize(
    ("options", "seed", "breach"), [({"force": True}, 1, "has lost"), ({"has_key": False}, 6, "a second bond")]
)
def test_contributor_without_either_protection_loses_more(
    network: Network, options: dict, seed: int, breach: str
) -> None:
    assert breach in run_people(network, seed, partial(Contributors, **options)).breach.splitlines()[-1]
