"""Tests that a relayer keeps a class's entries for its host, and protects its students, on the real contracts."""

import json
from dataclasses import replace
from functools import partial

import pytest

from services.relayer.reminders import REORG_BLOCKS
from tests.chain.services.relayer.test_invitations import CLASS, INVITED
from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import BAD, BEST, ENTRANTS, GOOD
from tests.kit.chain.market import ACCOUNTS, OWNER, SALT, Verdict
from tests.kit.relayer import (
    LABELS,
    RELEASE_KEY,
    FreeEntrant,
    add_release_key,
    predict,
    release_with_real_check,
    run_relayer,
)
from tests.kit.runbooks import create_denylist
from tests.kit.signing.join_codes import create_join_code
from zarathustra.chain.calls import fetch_head
from zarathustra.core.competition import Choice, Phase
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.formatting.classes import name_student
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO32
from zarathustra.formats.release_key import decrypt_entry
from zarathustra.relaying.codes import Problem, Refusal
from zarathustra.relaying.public_split import encode_predictions
from zarathustra.sdk.competitions.host.extending import extend_deadline
from zarathustra.signing.ecdsa import sign_digest
from zarathustra.signing.join_codes import sign_admission
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

DAY = 86_400


async def publish(prepared, terms=CLASS, *, host_grades=True):
    rules = {"hostGrades": host_grades, "countsBest": True, "releasedBy": "https://ml.example.org/relayer"}
    metadata = json.dumps(json.loads(prepared.artefacts.metadata) | rules).encode()
    return await add_release_key(replace(prepared, artefacts=replace(prepared.artefacts, metadata=metadata))).publish(
        terms
    )


def admit(student):
    domain, key = (
        student.account.digests.holdout_domain(student.project_id),
        EcdsaSecretKey.from_int(int.from_bytes(student.address)),
    )
    return sign_admission(domain, create_join_code(domain, student.project_id, ACCOUNTS[OWNER], key), student.address)


async def join(running, number=0, model=GOOD, project_id=1):
    student = FreeEntrant(await running.sign_in(ENTRANTS[number]), project_id, model)
    await student.account.join(project_id, admit(student))
    return student


async def submit(student, sequence=1):
    await student.leave_encrypted()
    await student.account.choose(student.project_id, Choice((student.commitment,), sequence), admit(student))
    return student


async def collect(running, student, key=ACCOUNTS[OWNER]):
    file = await (await running.sign_in(key)).collect(student.project_id, student.address, student.commitment)
    return decrypt_entry(RELEASE_KEY.private, file)


async def wait(contest, running, days=0):
    """Let time pass without the relayer, and then let it work until that is final."""
    await contest.warp((await fetch_head(contest.market.rpc)).timestamp_s + int(days * DAY))
    await running.work()
    await mine(contest.market.rpc, REORG_BLOCKS + 1)
    await running.work()


async def end_with_release(contest):
    await release_with_real_check(contest)
    await contest.end_claims()


async def end_withheld(contest):
    await contest.warp((await contest.fetch()).details.release_until)
    await contest.keep("skip")


async def end_after_a_failed_check(contest):
    await contest.release(passes_check=False)
    await contest.market.certify(Verdict(Code.UNAVAILABLE, 0, 0, 0))
    await contest.keep("settle")
    await end_withheld(contest)


async def end_before_the_deadline(contest):
    await contest.owner.market.close_project(1)


@pytest.mark.parametrize("end", [end_with_release, end_withheld, end_after_a_failed_check, end_before_the_deadline])
async def test_entry_that_counts_is_kept_for_a_year_however_the_class_ends(prepared, end):
    contest = await publish(prepared)
    async with run_relayer(contest) as running:
        ada = await submit(await join(running))
        await replace(ada, model=BAD).leave_encrypted()
        running.subscribe(ada)
        await running.work()
    await end(contest)
    async with run_relayer(contest) as running:
        await wait(contest, running, days=200)
        assert running.relayer.context.tables.competitions.is_closed(1)
        assert len(running.list_stored_models()) == 1
        assert bool(running.list_messages(ada.address)) == (end is end_with_release)
        await wait(contest, running, days=364)
        assert await collect(running, ada) == (GOOD, SALT)
        await wait(contest, running, days=2)
        assert not running.list_stored_models()
        assert len((await running.client.fetch_history(1, ada.address)).rows) == 2
        with pytest.raises(Invalid, match="not_found"):
            await collect(running, ada)


async def test_only_the_host_gets_an_entry_that_counts_and_only_after_the_deadline(prepared, monkeypatch):
    contest = await publish(prepared)
    async with run_relayer(contest) as running:
        ada, deadline = await submit(await join(running)), (await contest.fetch()).deadline
        await (unchosen := replace(ada, model=BAD)).leave_encrypted()
        running.subscribe(host := FreeEntrant(await running.sign_in(ACCOUNTS[OWNER]), 1, b""))
        await running.work()
        await extend_deadline(contest.owner, 1, deadline + DAY)
        await contest.warp(deadline + 1)
        with pytest.raises(Invalid, match="only after the deadline"):
            await collect(running, ada)
        await wait(contest, running, days=2)
        assert not running.list_messages(host.address)
        assert await collect(running, ada) == (GOOD, SALT)
        await ada.leave_model()  # a plain copy replaces the encrypted one, and must not leave the relayer as it is
        assert await collect(running, ada) == (GOOD, SALT)
        with pytest.raises(Invalid, match="did not sign"):
            await collect(running, ada, ENTRANTS[0])
        with pytest.raises(Invalid, match="not_found"):
            await collect(running, unchosen)
        monkeypatch.setattr("services.relayer.context.Context.now", running.relayer.context.now + 2 * DAY)
        with pytest.raises(Invalid, match="check your clock"):
            await collect(running, ada)


@pytest.mark.parametrize(("terms", "host_grades", "why"), [(INVITED, True, "only in a class"), (CLASS, False, "rules")])
async def test_host_of_a_prize_or_an_earlier_class_gets_no_entry(prepared, terms, host_grades, why):
    contest = await publish(prepared, terms, host_grades=host_grades)
    async with run_relayer(contest) as running:
        ada = await submit(await join(running))
        await ada.leave_encrypted(is_private=True)
        await running.work()
        await end_withheld(contest)
        with pytest.raises(Invalid, match=why):
            await collect(running, ada)


async def test_earlier_class_is_scored_after_its_evaluator_was_down_for_a_month(prepared):
    async def fail(_request):
        raise Retry(Reason.EVALUATOR_UNREACHABLE, "it is down")

    contest = await publish(prepared, host_grades=False)
    async with run_relayer(contest, evaluator=fail) as running:
        await submit(await join(running))
        await running.work()
        await end_with_release(contest)
        await wait(contest, running, days=30)
    async with run_relayer(contest) as running:
        await wait(contest, running, days=1)
        assert (await running.client.fetch_ranking(1)).rows[0].score is not None
        assert not running.list_stored_models()


async def test_takedown_deletes_kept_entries(prepared):
    contest, denylist = await publish(prepared), create_denylist(prepared.folder)
    async with run_relayer(contest, denylist_file=denylist) as running:
        students = [await submit(await join(running, *one)) for one in enumerate((GOOD, BEST))]
        await running.work()
        await end_with_release(contest)
        await wait(contest, running)
        for student, line, left in zip(students, (f"file {compute_cid(GOOD)}", "project 1"), (1, 0), strict=True):
            denylist.write_text(line)
            await running.work()
            assert len(running.list_stored_models()) == left
            assert (await student.fetch_entry()).problem == Problem.TAKEN_DOWN
            with pytest.raises(Invalid, match="has taken this"):
                await collect(running, student)


@pytest.mark.parametrize(("host_grades", "is_outage"), [(True, True), (True, False), (False, True)])
async def test_labels_wait_three_days_after_an_outage_whatever_the_restarts(prepared, host_grades, is_outage):
    contest = await publish(prepared, host_grades=host_grades)
    async with run_relayer(contest) as running:
        await running.client.put_test_set(1, contest.test_set)
        await submit(await join(running))
        await running.work()
        if not is_outage:
            await contest.warp((await contest.fetch()).deadline + 1)
            await running.work()
    await contest.warp((await contest.fetch()).release_from + 3_600)
    for days in (0, 2.9, 0.2) if host_grades and is_outage else (0,):
        assert (await contest.fetch()).phase is Phase.AWAITING_TEST_SET
        async with run_relayer(contest) as running:
            await wait(contest, running, days)
    assert (await contest.fetch()).phase is Phase.CHECKING


async def test_private_entry_is_refused_while_its_author_can_submit_again(prepared):
    contest = await publish(prepared)
    async with run_relayer(contest) as running:
        ada = await submit(await join(running))
        await running.work()
        plain = ada.account.put_claim(1, BEST, compute_cid(BEST), SALT, 1, is_private=True)
        for request in (plain, ada.leave_encrypted(is_private=True)):
            with pytest.raises(Invalid, match="no private entries") as caught:
                await request
            assert Refusal.PRIVATE_ENTRY.matches(caught.value)
        await contest.warp((await contest.fetch()).release_from)
        await ada.leave_encrypted(is_private=True)


async def test_second_device_displaces_a_better_entry_only_with_a_pick(prepared):
    contest = await publish(prepared)
    async with run_relayer(contest) as running:
        await running.client.put_labels(1, LABELS)
        worse = await join(running, model=BAD)
        better = replace(worse, model=BEST)
        for sequence, one in enumerate((worse, better), 1):
            await one.account.put_predictions(1, encode_predictions(predict(one.model)), one.commitment, is_left=True)
            await submit(one, sequence)
        for _state in ("queued", "mined"):
            with pytest.raises(Invalid, match="better entry") as caught:
                await submit(worse, 3)
            assert Refusal.LATER_CHOICE.matches(caught.value)
            await running.work()
        await worse.account.set_picks(1, Choice((worse.commitment,), 1))
        await submit(worse, 3)
        await running.work()
        assert (await contest.reader.holdout.fetch_choice(1, worse.address)).commitments == (worse.commitment,)


async def test_only_a_student_and_her_host_read_her_notes_and_nobody_chooses_a_name(prepared):
    contest = await publish(prepared)
    async with run_relayer(contest) as running:
        client = running.client
        await client.put_labels(1, LABELS)
        ada = await submit(await join(running))
        await running.work()
        await ada.predict()
        await ada.account.put_note(1, [ada.commitment], ZERO32, "okafor-final.csv")
        await ada.account.set_name("Ben O'Neil")

        for key, may_read in ((ENTRANTS[0], True), (ACCOUNTS[OWNER], True), (ENTRANTS[1], False), (None, False)):
            history = await client.fetch_history(1, ada.address, key and partial(sign_digest, key))
            assert ("okafor" in repr(history)) == may_read
        assert b"okafor" not in await client.request("GET", "projects/1/history")
        assert [row.name for row in (await client.fetch_board(1)).rows] == [name_student(ada.address)]
