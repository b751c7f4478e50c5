"""Seeded properties of the storage policy of gateways."""

from random import Random

import pytest

from zarathustra.core.retention import Bundle, Priority, Tier, Upload, make_room, plan_storage
from zarathustra.core.types import ProjectId

BUDGETS = dict.fromkeys(Tier, 100)
SEEDS = range(20)


def sample_bundles(random: Random) -> list[Bundle[int]]:
    sizes = {file: random.randrange(40) for file in range(60)}
    return [
        Bundle(
            ProjectId(number),
            {file: sizes[file] for file in random.sample(sorted(sizes), random.randrange(1, 4))},
            tuple(random.sample(list(Tier), random.randrange(1, 3))),
            fees=random.randrange(5),
            reserved=random.choice((0, 0, 10)),
            priority=random.choice(list(Priority)[1:]),
        )
        for number in range(40)
    ]


@pytest.mark.parametrize("seed", SEEDS)
def test_plan_stays_within_its_budgets_and_does_not_depend_on_the_order(seed: int) -> None:
    random = Random(seed)
    bundles = sample_bundles(random)
    plan = plan_storage(bundles, BUDGETS)
    files = {file: size for bundle in plan.kept for file, size in bundle.sizes.items()}
    assert sum(files.values()) <= sum(plan.used.values())
    assert all(plan.used[tier] <= BUDGETS[tier] for tier in Tier)
    assert all(tier in bundle.tiers for bundle, tier in plan.kept.items())
    assert plan_storage(random.sample(bundles, len(bundles)), BUDGETS) == plan


@pytest.mark.parametrize("seed", SEEDS)
def test_bundles_that_paid_less_per_byte_or_are_optional_evict_nothing(seed: int) -> None:
    bundles = [one for one in sample_bundles(Random(seed)) if one.fees and one.priority <= Priority.NEEDED]
    cheap = [Bundle(ProjectId(0), {-number: 30}, tuple(Tier), fees=0.2) for number in range(1, 100)]
    optional = [
        Bundle(ProjectId(0), {100 + number: 1}, tuple(Tier), 9, priority=priority)
        for number, priority in enumerate([Priority.FALLBACK, Priority.OPTIONAL] * 50)
    ]
    before, after = plan_storage(bundles, BUDGETS), plan_storage([*cheap, *optional, *bundles], BUDGETS)
    assert before.kept.items() <= after.kept.items()


def test_competition_has_priority_only_in_the_active_budget() -> None:
    first, second = (Bundle(ProjectId(n), {n: 100}, tuple(Tier), 1, priority=Priority.COMPETITION) for n in (1, 2))
    winner = Bundle(ProjectId(3), {3: 100}, tuple(Tier), fees=2)
    assert plan_storage([first, second, winner], BUDGETS).kept == {first: Tier.ACTIVE, winner: Tier.ARCHIVE}


def test_guaranteed_bundle_stays_beyond_the_budget_and_displaces_a_richer_one() -> None:
    admitted = Bundle(ProjectId(2), {1: 150}, (Tier.ACTIVE,), fees=1, priority=Priority.GUARANTEED)
    rich = Bundle(ProjectId(1), {2: 1}, (Tier.ACTIVE, Tier.ARCHIVE), fees=1_000)
    assert plan_storage([rich, admitted], BUDGETS).kept == {admitted: Tier.ACTIVE, rich: Tier.ARCHIVE}


@pytest.mark.parametrize("seed", SEEDS)
def test_unpaid_uploads_share_their_budget_fairly(seed: int) -> None:
    random, uploads, clients = Random(seed), dict[int, Upload](), "abcd"
    share = 100 // len(clients)
    for time in range(200):
        client, size = random.choice(clients), random.randrange(1, 30)
        held = {name: sum(one.size for one in uploads.values() if one.client == name) for name in clients}
        dropped = make_room(uploads, client, size, budget=100)
        if dropped is None:
            assert held[client] + size > share
            continue
        assert all(held[uploads[file].client] > held[client] + size for file in dropped)
        uploads = {file: one for file, one in uploads.items() if file not in dropped} | {
            time: Upload(client, size, time)
        }
        assert sum(one.size for one in uploads.values()) <= 100
