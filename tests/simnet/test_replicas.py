"""Tests of performer and validator replicas: no work is duplicated, and one surviving replica is enough."""

import asyncio
from collections import Counter

from tests.kit.simnet.connections import Moment
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import BETTER_PARAMETERS, FIRST, open_project
from tests.kit.simnet.services import build_performer, build_validator
from tests.kit.simnet.signers import SimnetSigner
from zarathustra.core.messages import AttestationSigned, EvaluationProposed
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import OperatorId, TaskId, Topic

ROLES = {"performer": "keeper", "validator": "validator"}  # by service


async def test_killing_lease_holders_still_gives_one_evaluation_and_one_vote_each(net: Simnet) -> None:
    add_replicas(net)
    published = await open_project(net)
    await kill_holders(net)
    submission = await published.settle(BETTER_PARAMETERS)
    assert submission.outcome is Outcome.IMPROVED
    votes = count_votes(net)
    assert len(votes) == 2 * len(net.operators)  # on the baseline and on the submission
    assert set(votes.values()) == {1}
    assert sum(isinstance(one, EvaluationProposed) for one in net.messages(Topic.EVALUATIONS)) == 2


async def test_vote_survives_a_signer_crash_between_recording_and_responding(
    net: Simnet,
) -> None:
    operator = net.operators[0]
    signer = SimnetSigner(operator, net.domain)
    net.add("signer-1", signer.run)
    for name in ("validator-1", "validator-1-b"):
        net.add(name, build_validator(operator, signer=signer))
    published = await open_project(net)
    recorded = asyncio.create_task(net.crash_plan.wait_for_next("signer-1", Moment.SENT))
    await published.submit(BETTER_PARAMETERS)
    await recorded
    await net.services["signer-1"].crash()
    (net.directory / "votes-signer-1.sqlite").unlink()  # its disk is lost too
    net.start("signer-1")
    await net.wait_for_outcome(published.project_id, FIRST)
    votes = count_votes(net)
    assert len(votes) == 2 * len(net.operators)
    assert set(votes.values()) == {1}


def count_votes(net: Simnet) -> Counter[tuple[TaskId, OperatorId]]:
    messages = net.messages(Topic.ATTESTATIONS)
    return Counter((one.task_id, one.operator) for one in messages if isinstance(one, AttestationSigned))


def add_replicas(net: Simnet) -> None:
    """Add a second performer and validator per operator. Each validator has its own slashing-protection database."""
    for operator in net.operators:
        net.add(f"performer-{operator.number}-b", build_performer(operator))
        net.add(f"validator-{operator.number}-b", build_validator(operator))


async def kill_holders(net: Simnet) -> None:
    """Kill every replica that holds a lease, and assert that exactly half of the replicas did."""
    roles = {name: ROLES.get(name.partition("-")[0]) for name in net.services}
    replicas = {net.services[name]: role for name, role in roles.items() if role is not None}
    holders = [one for one, role in replicas.items() if one.lifetime.runtime.health.get_roles()[role] == "active"]
    assert 2 * len(holders) == len(replicas)
    for holder in holders:
        await holder.crash()
