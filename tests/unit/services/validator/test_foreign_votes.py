"""Tests that a validator stops when another one uses its key, and that no peer can stop it otherwise."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest

from services.validator.foreign_votes import CONFIRM_BLOCKS
from tests.kit.bus.records import deliver
from tests.kit.chain.deployment import DOMAIN
from tests.kit.metrics import count
from tests.kit.validator import CONFIRMATIONS, KEYS, Scene, Site, open_scene
from tests.kit.waiting import let_others_run, until, within
from zarathustra.bus.records import Record
from zarathustra.core.errors import Invalid
from zarathustra.core.messages import Abstained, AttestationSigned, Message
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Topic
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.records import build_record
from zarathustra.signing.signer import EcdsaSigner

US, OTHER, _ = KEYS


@pytest.fixture
async def scene(tmp_path: Path) -> AsyncIterator[Scene]:
    async with open_scene(tmp_path) as opened:
        yield opened


async def start(scene: Scene) -> tuple[Site, Runtime]:
    """Start a validator with our key and an empty slashing-protection database."""
    site, runtime = scene.open_site(US), Runtime("validator")
    scene.running.append(asyncio.create_task(site.validator.foreign_votes.watch(runtime)))
    await let_others_run()
    return site, runtime


def seal_vote(vote: Message) -> Record:
    return build_record(Topic.ATTESTATIONS, vote, signer=EcdsaSigner(US.ecdsa, DOMAIN), time_ms=1)


async def confirm(scene: Scene, site: Site, work: asyncio.Task) -> None:
    """Mine the blocks that the validator waits for. It first reads its database, in a thread."""
    await until(lambda: work.done() or site.validator.foreign_votes._confirming.locked())
    await scene.driver.mine_to(scene.chain.head + CONFIRM_BLOCKS)


async def show(scene: Scene, site: Site, record: Record) -> None:
    handling = asyncio.create_task(site.validator.on_attestation(deliver(record)))
    await confirm(scene, site, handling)
    await within(handling)


async def is_voting(scene: Scene, site: Site) -> bool:
    answer = await scene.vote(site, await scene.propose(await scene.open_task(number=9)))
    return isinstance(answer, AttestationSigned) and count(site.metrics, "key_in_use") == 0


async def test_validator_stops_when_a_twin_votes_first(scene: Scene) -> None:
    ours, runtime = await start(scene)
    proposal = await scene.propose(await scene.open_task())
    await show(scene, ours, seal_vote(await scene.vote(scene.open_site(US), proposal)))
    voting = scene.start(ours, proposal)
    await confirm(scene, ours, voting)
    answer = await within(voting)

    assert isinstance(answer, Abstained)
    assert answer.reason == Reason.KEY_IN_USE.code
    assert not await is_voting(scene, ours)
    assert (count(ours.metrics, "key_in_use"), runtime.health.get_unmet_conditions()) == (1, {"voting": "key_in_use"})


async def test_validator_stops_when_a_twin_contradicts_it(scene: Scene) -> None:
    ours, _ = await start(scene)
    task = await scene.open_task()
    first, second = await scene.propose(task), await scene.propose(task, drift=1)
    await scene.vote(ours, first)
    with pytest.raises(Invalid):
        await scene.vote(ours, second)
    await show(scene, ours, seal_vote(await scene.vote(scene.open_site(US), second)))

    assert not await is_voting(scene, ours)


async def test_vote_on_a_proposal_that_we_never_saw_is_not_contradicted(scene: Scene) -> None:
    ours, _ = await start(scene)
    task = await scene.open_task()
    await show(scene, ours, seal_vote(await scene.vote(scene.open_site(US), await scene.propose(task, drift=1))))
    answer = await scene.vote(ours, await scene.propose(task))

    assert isinstance(answer, Abstained)
    assert answer.reason == Reason.ALREADY_VOTED.code


async def test_replayed_vote_repairs_a_lost_database_and_stops_nothing(scene: Scene) -> None:
    task = await scene.open_task()
    proposal = await scene.propose(task)
    earlier = await scene.vote(scene.open_site(US), proposal)
    ours, _ = await start(scene)
    await show(scene, ours, seal_vote(earlier))
    [log, _] = scene.logs[-1]
    ours.evaluator.drift = 100_000  # it would now reject the proposal

    answer = await scene.vote(ours, proposal)
    assert isinstance(answer, AttestationSigned)
    assert answer.approved
    assert len(log.list_votes()) == 1
    ours.evaluator.drift = 0
    assert await is_voting(scene, ours)


async def test_replayed_and_forged_votes_stop_nothing(scene: Scene) -> None:
    ours, _ = await start(scene)
    vote = await scene.vote(ours, await scene.propose(await scene.open_task()))
    assert isinstance(vote, AttestationSigned)
    opposite = replace(vote, approved=False)
    by_peer = build_record(Topic.ATTESTATIONS, opposite, signer=EcdsaSigner(OTHER.ecdsa, DOMAIN), time_ms=1)
    for record in (seal_vote(vote), by_peer, seal_vote(opposite)):  # the last needs our signing key
        await show(scene, ours, record)

    assert await is_voting(scene, ours)


async def test_own_vote_from_before_a_reorg_does_not_prevent_the_next(scene: Scene) -> None:
    ours, _ = await start(scene)
    task = await scene.open_task()
    before = await scene.vote(ours, await scene.propose(task))
    await scene.driver.reorganise(CONFIRMATIONS + 1, mined=CONFIRMATIONS + 2)
    await show(scene, ours, seal_vote(before))

    after = await scene.vote(ours, await scene.propose(task))
    assert isinstance(after, AttestationSigned)
    assert after != before
    assert await is_voting(scene, ours)
