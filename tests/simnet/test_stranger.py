"""Tests that a spammer cannot block honest users, and that the attack costs the spammer more than its victims."""

from collections.abc import Callable
from functools import cache, partial

import pytest

from tests.kit.simnet.run import open_simnet
from tests.kit.simnet.stage import Stage
from tests.kit.simnet.stranger import Bill, Disturb, flood_as_operator, flood_bus, open_projects, play
from tests.kit.simulated_time import simulate
from zarathustra.core.outcomes import Outcome

LEAST_RATIO = 10  # minimum ratio of the attacker's cost to the victims' cost
MAX_DELAY = 2  # blocks


def run(stage: Stage, disturb: Disturb | None = None) -> Bill:
    async def play_once() -> Bill:
        async with open_simnet(stage) as net:
            return await play(net, disturb)

    return simulate(play_once())


@pytest.fixture(scope="module")
def undisturbed(stage: Stage) -> Bill:
    return run(stage)


@pytest.fixture(scope="module")
def attack(stage: Stage) -> Callable[[Disturb], Bill]:
    """Runs each attack once, however many tests examine its bill."""
    return cache(partial(run, stage))


@pytest.mark.parametrize("disturb", [open_projects, flood_bus, flood_as_operator])
def test_submission_settles_in_time_while_an_attacker_floods_the_network(
    attack: Callable[[Disturb], Bill], undisturbed: Bill, disturb: Disturb
) -> None:
    bill = attack(disturb)
    assert bill.outcome is Outcome.IMPROVED
    assert bill.waited_blocks <= undisturbed.waited_blocks + MAX_DELAY


def test_attacker_opening_unevaluable_tasks_pays_far_more_than_the_victims(
    attack: Callable[[Disturb], Bill], undisturbed: Bill
) -> None:
    bill = attack(open_projects)
    assert bill.strangers_gas >= LEAST_RATIO * bill.compute_harm(undisturbed)
