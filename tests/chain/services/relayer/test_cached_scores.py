"""Tests that the ranking reads a verdict's scores from the logs rarely, and does not keep wrong ones."""

from services.relayer.competitions import Competitions
from services.relayer.policy import Terms
from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import BEST
from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.chain.market import Verdict
from zarathustra.chain.events.window import REORG_DEPTH
from zarathustra.core.outcomes import Code
from zarathustra.core.project import SubmissionStatus

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

CHECK = 1  # the submission that checks the test set
VERDICT = Verdict(champion_score=700_000, challenger_score=700_000)


def open_chain(contest, rpc):
    return Competitions(rpc, contest.market.deployment, contest.market.artefacts, Terms({}, ()))


async def test_settled_scores_cost_one_call_until_a_reorg_changes_the_verdict(contest):
    rpc, methods = contest.market.rpc, []

    async def note(calls):
        methods.extend(call.method for call in calls)

    chain = open_chain(contest, HookedRpc(rpc, before=note))
    await contest.register(0, BEST)
    await contest.release(passes_check=False)
    snapshot, before = await chain.fetch(contest.project_id), await rpc.call("evm_snapshot")
    assert (await chain.fetch_ranked(snapshot, CHECK)).champion_score == 0
    await contest.market.certify(VERDICT)
    settled = await chain.fetch_ranked(snapshot, CHECK)
    assert settled.champion_score == VERDICT.champion_score
    await mine(rpc)
    methods.clear()
    assert (await chain.fetch_ranked(snapshot, CHECK), methods) == (settled, ["eth_call"])

    await rpc.call("evm_revert", before)
    await mine(rpc, 8)  # the new branch is longer
    assert (await chain.fetch_ranked(snapshot, CHECK)).champion_score == 0
    await contest.market.certify(Verdict(Code.INVALID, 0, 0))
    assert (await chain.fetch_ranked(snapshot, CHECK)).outcome is not settled.outcome


async def test_reorg_that_changes_only_the_scores_is_noticed_once_it_is_deep(contest):
    rpc = contest.market.rpc
    chain = open_chain(contest, rpc)

    async def read_score():
        return (await chain.fetch_ranked(await chain.fetch(contest.project_id), CHECK)).champion_score

    await contest.register(0, BEST)
    await contest.release(passes_check=False)
    before = await rpc.call("evm_snapshot")
    await contest.market.certify(VERDICT)
    assert await read_score() == VERDICT.champion_score
    await rpc.call("evm_revert", before)
    await mine(rpc, 8)
    await contest.market.certify(Verdict(champion_score=700_002, challenger_score=700_002))
    for _ in range(2):
        await mine(rpc, REORG_DEPTH)
        assert await read_score() == 700_002
    chain.market.fetch_submission = None  # two reads agree, so there is no third
    await mine(rpc, REORG_DEPTH)
    assert await read_score() == 700_002


async def test_submission_from_a_lagging_node_is_not_cached(contest, monkeypatch):
    chain = open_chain(contest, contest.market.rpc)
    await contest.register(0, BEST)
    await contest.release(passes_check=False)
    snapshot = await chain.fetch(contest.project_id)
    unsettled = await chain.fetch_ranked(snapshot, CHECK)
    await contest.market.certify(VERDICT)

    async def lag(*_):
        return unsettled

    with monkeypatch.context() as patch:
        patch.setattr(chain.market, "fetch_submission", lag)
        assert (await chain.fetch_ranked(snapshot, CHECK)).status is not SubmissionStatus.FINAL
    assert (await chain.fetch_ranked(snapshot, CHECK)).champion_score == VERDICT.champion_score
