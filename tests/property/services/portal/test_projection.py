"""Property tests that random reorgs leave no trace in the portal's tables."""

import asyncio

from hypothesis import given, settings
from hypothesis import strategies as st

from services.portal.projection.database import open_database
from tests.kit.portal.databases import read_answers, take
from tests.kit.portal.market import Facts, MarketChain, enter, name_operator, publish, register
from tests.kit.sizes import sizes
from zarathustra.core.outcomes import Outcome

IN_MEMORY = "sqlite://"  # each connection gets a new database
HISTORY: list[Facts] = [
    register(name_operator(0)),
    *publish(),
    *enter(1, 1, Outcome.IMPROVED, 700_000),
    *enter(1, 2, Outcome.WORSE, 300_000),
    *publish(2),
    *enter(1, 3, Outcome.IMPROVED, 800_000),
]
# Each step mines some blocks and then reorgs some away. The same history continues on the new branch.
STEPS = st.lists(st.tuples(st.integers(1, 9), st.integers(0, 6)), min_size=1, max_size=6)


@sizes("examples", 5, 500)
def test_projection_after_random_reorgs_equals_that_of_the_final_chain(examples: int) -> None:
    settings(max_examples=examples)(given(STEPS, st.integers(1, 40))(assert_reorgs_leave_no_trace))()


def assert_reorgs_leave_no_trace(steps: list[tuple[int, int]], batch: int) -> None:
    chain, height = MarketChain(), 0
    for mined, taken_back in steps:
        chain.mine(*HISTORY[height : height + mined])
        height = min(height + mined, len(HISTORY))
        chain.reorganise(min(taken_back, height))
        height -= min(taken_back, height)

    async def compare() -> None:
        async with open_database(IN_MEMORY) as followed, open_database(IN_MEMORY) as rebuilt:
            for start in range(0, len(chain.records), batch):
                await take(followed, chain.records[start : start + batch])
            await take(rebuilt, chain.list_canonical())
            assert await read_answers(followed) == await read_answers(rebuilt)

    asyncio.run(compare())
