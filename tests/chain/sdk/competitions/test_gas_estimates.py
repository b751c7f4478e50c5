"""The gas that balance checks ask for covers a competition in a token, with its approvals."""

from collections.abc import Awaitable
from dataclasses import replace

from tests.kit.chain.competition import BEST, PRIZE_ARTEFACTS, PRIZE_TERMS, prepare_contest
from tests.kit.chain.market import Verdict
from zarathustra.chain.tokens import TokenContract
from zarathustra.sdk.competitions.entrant.entrant_warnings import CLAIM_GAS, TURN_GAS
from zarathustra.sdk.projects.quotes import COMPETITION_GAS, PUBLISH_GAS
from zarathustra.sdk.publishing.owner import publish_project

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def test_estimates_cover_publishing_the_first_claim_and_its_turn(market, tmp_path):
    async def measure(work: Awaitable[object]) -> int:
        before = await market.tasks.fetch_block_number()
        await work
        numbers = range(before + 1, await market.tasks.fetch_block_number() + 1)
        blocks = [await market.rpc.call("eth_getBlockByNumber", hex(number), False) for number in numbers]
        return sum(int(block["gasUsed"], 16) for block in blocks)

    token = (await market.offer_token(market.owner)).address
    async with prepare_contest(market, tmp_path) as prepared:
        contest = replace(prepared, artefacts=PRIZE_ARTEFACTS, project_id=1)
        terms = await contest.add_deadline(replace(PRIZE_TERMS, token=token))
        publishing = await measure(publish_project(contest.owner, PRIZE_ARTEFACTS, terms, test_set=contest.test_set))
        await market.certify(Verdict())
        await TokenContract(market.rpc, market.owner, token).transfer(contest.entrant(0).address, 2 * terms.bond)
        await contest.register(0, BEST)
        await contest.release()
        claim = await measure(contest.resume(0))
        await contest.end_claims()
        turn = await measure(contest.resume(0))
    for used, estimate in ((publishing, PUBLISH_GAS + COMPETITION_GAS), (claim, CLAIM_GAS), (turn, TURN_GAS)):
        assert estimate / 3 < used < estimate
