"""Tests the contributor's client with real operators and keepers. Nobody who stays online loses more than a fee."""

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from tests.kit.chain.hooked_rpc import HookedRpc
from tests.kit.drop_box import serve_drop_box
from tests.kit.dry_runs import EXPOSED, FORCED
from tests.kit.scoring.artefacts import square_parameters, square_request
from tests.kit.simnet.accounts import CONTRIBUTOR_KEYS, ETHER, build_client
from tests.kit.simnet.connections import OperatorStore
from tests.kit.simnet.evaluator import ENGINE, _score
from tests.kit.simnet.net import POLL_S, Simnet
from tests.kit.simnet.projects import ARTEFACTS, BEST_PARAMETERS, FIRST, TERMS, open_project
from tests.kit.sizes import sizes
from zarathustra.chain.nodes.rpc import Call
from zarathustra.core.errors import Retry
from zarathustra.core.events import BondReturned, SubmissionExtended
from zarathustra.core.outcomes import Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, ProjectId, Wei
from zarathustra.formats.report import compute_scores
from zarathustra.sdk.evaluation.dry_runs import Trial, build_trial, repeat_evaluation
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.models import fetch_model
from zarathustra.sdk.submissions.extending import Extender
from zarathustra.sdk.submissions.flow import enter
from zarathustra.sdk.submissions.retrying import Notice
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid


def is_down(period_s: int, phase_s: int = 0) -> bool:
    """Return whether a flaky service is down now. It is down for the first half of each period."""
    return (asyncio.get_running_loop().time() + phase_s) % period_s < period_s / 2


class OwnersStore(OperatorStore):
    """The store behind the owner's upload service. It records all uploads and fails each model's first upload."""

    def __init__(self, net: Simnet) -> None:
        super().__init__(net.artefacts)
        self.seen: set[Cid] = set()

    async def add(self, data: bytes, *, is_pinned: bool = True) -> Cid:
        is_first = compute_cid(data) not in self.seen
        self.seen.add(compute_cid(data))
        if is_first or is_down(10):
            raise Retry(Reason.UNAVAILABLE, "the store restarts")
        return await super().add(data, is_pinned=is_pinned)


async def try_in_process(reader: Reader, project_id: ProjectId, model: bytes) -> Trial:
    """Do a dry run with the simnet's evaluator, because a sandboxed worker cannot run in simulated time."""
    project = await reader.market.fetch_project(project_id)
    request = square_request(champion=await fetch_model(reader, project_id, project.champion_index), challenger=model)
    result, pairs = await repeat_evaluation(_score, request, ENGINE, project)
    return build_trial(compute_scores(result), None, project, pairs)


async def contribute(net: Simnet, project_id: ProjectId, number: int, folder: Path) -> tuple[int, Cid, Cid]:
    """Submit a model through an RPC node that keeps failing once the ticket is saved.

    Every third model is a new best. Returns the index, and the CIDs of the plain and the sealed file.
    """
    notices, steps = list[Notice](), list[object]()

    async def fail(_calls: Sequence[Call]) -> None:
        if steps and is_down(6, phase_s=number):
            raise Retry(Reason.RPC_UNREACHABLE, "the node restarts")

    async def lose_answer(calls: Sequence[Call]) -> None:
        if calls[0].method == "eth_sendRawTransaction":
            raise Retry(Reason.RPC_ERROR, "the proxy answers 502")

    key, rpc = EcdsaSecretKey.from_int(0xF00 + number), HookedRpc(net.rpc, before=fail, after=lose_answer)
    client = replace(build_client(rpc, net.deployment, key, OperatorStore(net.artefacts), poll_s=POLL_S), writer=None)
    await net.rpc.call("anvil_setBalance", "0x" + client.address.hex(), hex(ETHER))
    await asyncio.sleep(6 * number)  # one period apart, so that they commit in this order
    model = square_parameters(noise=0.6 + number / 100 if number % 3 else 0.5 - number / 30)
    tickets, options = TicketFolder(folder / str(number)), {"notify": notices.append, "score": try_in_process}
    options["accepted"] = FORCED if number % 3 else EXPOSED  # an earlier winner can already have overtaken these
    entered = await enter(client, tickets, project_id, model, lambda *step: steps.append(step), **options)
    await Extender(client, project_id, entered.index, notify=notices.append).wait_for_outcome()
    return entered.index, compute_cid(model), entered.ticket.parameters_cid


@sizes("contributors", 5, 16)
async def test_contributors_lose_at_most_a_fee_and_no_model_leaks_despite_outages(
    net: Simnet, tmp_path: Path, contributors: int
) -> None:
    store, rewards = OwnersStore(net), (contributors + 1) // 3  # the pool runs out before the last contributors
    async with serve_drop_box(net.rpc, net.deployment, net.artefacts, store) as (url, _runtime):
        metadata = ARTEFACTS.metadata.replace(b"}", f', "dropBox": "{url}"}}'.encode())
        artefacts = replace(ARTEFACTS, parameters=square_parameters(noise=1.0), metadata=metadata)
        project = await open_project(
            net, artefacts=artefacts, terms=replace(TERMS, pool=Wei(rewards * TERMS.max_reward))
        )
        people = [contribute(net, project.project_id, number, tmp_path) for number in range(contributors)]
        entries = await asyncio.gather(*people)
    await net.wait_blocks(3)

    returned = {fact.index: fact.amount for fact in net.facts(BondReturned)}
    assert len(returned) == contributors == (await net.fetch_project(project.project_id)).submission_count - 1
    assert min(returned.values()) == TERMS.bond - TERMS.fee
    assert store.seen <= {sealed for _, _, sealed in entries} - {plain for _, plain, _ in entries}
    reader, outcomes = net.open_client(CONTRIBUTOR_KEYS[0]).reader, set()
    for index, *_ in entries:
        outcome = (await net.fetch_submission(project.project_id, index)).outcome
        offer = await reader.market.fetch_offer(project.project_id, index)
        assert (offer is not None and offer.key is not None) == (outcome is Outcome.IMPROVED)
        outcomes.add(outcome)
    assert outcomes - {Outcome.NOT_IMPROVED} == {Outcome.IMPROVED, Outcome.WORSE, Outcome.CANCELLED}


async def test_client_pays_for_extensions_up_to_its_limit_if_there_is_no_verdict(net: Simnet, tmp_path: Path) -> None:
    project_id = (await open_project(net, terms=replace(TERMS, max_attempts=1))).project_id
    for number in (2, 3):
        await net.stop_operator(number)
    client = net.open_client(CONTRIBUTOR_KEYS[0])
    await enter(client, TicketFolder(tmp_path), project_id, BEST_PARAMETERS, score=try_in_process)
    first = asyncio.create_task(Extender(client, project_id, FIRST, limit=2).wait_for_outcome())

    async def is_extended() -> bool:
        return bool(net.facts(SubmissionExtended))

    await net.wait_until(is_extended)
    first.cancel()  # the next process must count this payment
    submission = await Extender(client, project_id, FIRST, limit=1).wait_for_outcome()
    assert (submission.outcome, submission.opening) == (Outcome.EXPIRED, 3)
    assert await net.fetch_credit(CONTRIBUTOR_KEYS[0]) == TERMS.bond  # and the prepaid fee is lost
