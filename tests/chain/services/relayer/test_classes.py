"""Tests of a class's revocations, later deadlines and automatic release, on the real contracts."""

from dataclasses import replace
from functools import partial

import pytest

from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import BEST, ENTRANTS, GOOD, PRIZE_TERMS, Contest
from tests.kit.chain.market import ACCOUNTS, OWNER, Verdict
from tests.kit.relayer import LABELS, FreeEntrant, add_release_key, release_with_real_check, run_relayer
from zarathustra.chain import abi
from zarathustra.chain.contracts import SendingContract
from zarathustra.core.competition import Choice, Phase
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.project import RewardRule
from zarathustra.formats.metadata import set_released_by
from zarathustra.sdk.competitions.entrant.joining import open_join_link
from zarathustra.sdk.competitions.host.extending import extend_deadline
from zarathustra.sdk.competitions.host.grades import fetch_grades
from zarathustra.sdk.competitions.host.hosting import leave_test_set
from zarathustra.sdk.competitions.host.invitations import invite
from zarathustra.sdk.competitions.leaderboards import fetch_leaderboards
from zarathustra.sdk.competitions.network_rules import fetch_rules
from zarathustra.sdk.publishing.flow import declare_release
from zarathustra.sdk.publishing.folders import LocalProject
from zarathustra.signing.ecdsa import sign_digest
from zarathustra.signing.join_codes import parse_join_code, sign_admission

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

INVITED = replace(PRIZE_TERMS, invited_entries=1)
CLASS = replace(INVITED, pool=0, max_reward=0, guaranteed=0, reward_rule=RewardRule.FIXED, reward_rate=0)
DAY, FINALITY_BLOCKS = 86_400, 65


def open_host(contest: Contest, *urls: str):
    network = replace(contest.reader.network, relayers=urls)
    return replace(
        contest.owner, reader=replace(contest.reader, network=network), sign=partial(sign_digest, ACCOUNTS[OWNER])
    )


async def enter(running, invitation, model: bytes, key=None) -> FreeEntrant:
    code = parse_join_code(invitation.code)
    entrant = FreeEntrant(await running.sign_in(key or code.key), 1, model)
    admission = sign_admission(entrant.account.digests.holdout_domain(1), code, entrant.address)
    await entrant.account.join(1, admission)
    await entrant.predict(is_linked=True)
    await entrant.leave_encrypted()
    await entrant.account.choose(1, Choice((entrant.commitment,), 1), admission)
    return entrant


async def test_only_the_new_account_is_ranked_even_if_the_relayer_forgets_the_revocation(prepared):
    contest = await add_release_key(prepared).publish(CLASS)
    async with run_relayer(contest) as running:
        host, client = open_host(contest, running.url), running.client
        await client.put_labels(1, LABELS)
        [old] = await invite(host, 1, ["Ada"])
        with pytest.raises(Invalid, match="did not sign"):
            await client.revoke(1, parse_join_code(old.code).address, partial(sign_digest, ENTRANTS[0]))
        other = await enter(running, old, BEST, ENTRANTS[0])  # its choice reaches the chain after the revocation
        [new] = await invite(host, 1, ["Ada"], replace="ada")
        ada = await enter(running, new, GOOD)
        await running.work()
        for request in (other.predict(), replace(other, model=GOOD).leave_encrypted()):
            with pytest.raises(Invalid, match="has replaced this join link"):
                await request
        assert (await client.fetch_status(1, other.address)).is_revoked
        assert [row.account for row in (await client.fetch_board(1)).rows] == [ada.address]
        with pytest.raises(Invalid, match="must not mix"):
            await ada.account.set_name("Gr\N{CYRILLIC SMALL LETTER A}ce")

        running.relayer.context.database.write("DELETE FROM revocations")
        await release_with_real_check(contest)
        await running.work()
        assert [(one.name, one.place) for one in await fetch_grades(host, 1, ["Ada"])] == [("Ada", 1)]
        assert [(one.name, one.place) for one in await fetch_grades(host, 1, ["Al"])] == [("Al", None), ("", 1)]
        with pytest.raises(Invalid, match="entries are closed"):
            await invite(host, 1, ["Ada"], replace="Ada")
    with pytest.raises(Retry):
        await fetch_grades(host, 1, ["Ada"])


async def test_grade_sheet_names_students_whose_entries_are_partly_scored_or_never_reached_the_chain(prepared):
    contest, notices = await add_release_key(prepared).publish(replace(CLASS, invited_entries=2)), []
    async with run_relayer(contest) as running:
        host = open_host(contest, running.url)
        await running.client.put_labels(1, LABELS)
        first, second = await invite(host, 1, ["Ada", "Al"])
        good = await enter(running, first, GOOD)
        await running.work()
        await (best := replace(good, model=BEST)).leave_encrypted()
        await best.account.choose(1, Choice((good.commitment, best.commitment), 2))
        await running.work()
        await enter(running, second, GOOD)  # the relayer is down from now until the deadline
        await release_with_real_check(contest)
        await running.work()
        grades = await fetch_grades(host, 1, ["Ada", "Al"], notify=notices.append)
        assert [(one.name, one.status) for one in grades] == [("Ada", "ranked"), ("Al", "not counted")]
        assert (grades[1].entries, [one.text[:25] for one in notices]) == (1, ["Al: The student submitted"])

        running.relayer.context.database.write("UPDATE models SET score = NULL WHERE commitment = ?", best.commitment)
        await fetch_grades(host, 1, ["Ada", "Al"], notify=notices.append)
        assert "An entry of Ada has no score" in str(notices)


async def test_prize_rules_out_links_revocations_extensions_and_leaving_the_test_set(prepared):
    contest = await prepared.publish(INVITED)
    async with run_relayer(contest) as running:
        host = open_host(contest, running.url)
        code = parse_join_code((await invite(host, 1, 1))[0].code)
        for request, why in (
            (invite(host, 1, 1, website="https://ml.example.org"), "no join links"),
            (invite(host, 1, 1, replace="1"), "cannot be replaced"),
            (open_join_link(contest.open_client(code.key), contest.tickets(0), code), "host knows"),
            (running.client.revoke(1, code.address, host.sign), "without a prize"),
            (extend_deadline(host, 1, (await contest.fetch()).deadline + DAY), "cannot change"),
            (leave_test_set(host.reader, host.address, 1, contest.test_set), "rules of project 1"),
            (running.client.put_test_set(1, contest.test_set), "rules do not"),
        ):
            with pytest.raises(Invalid, match=why):
                await request
    project = LocalProject(contest.folder, contest.artefacts, INVITED, rules=await fetch_rules(host.reader))

    def is_left(terms, *, is_private: bool, leave: bool | None = None) -> bool:
        network = replace(host.reader.network, is_private=is_private)
        return bool(declare_release(replace(project, terms=terms), network, leave=leave).spec.metadata.released_by)

    assert not any(is_left(one, is_private=flag) for one in (CLASS, INVITED) for flag in (True, False))
    assert is_left(CLASS, is_private=False, leave=True)
    assert is_left(INVITED, is_private=True, leave=True)
    with pytest.raises(Invalid, match="could take the prize"):
        is_left(INVITED, is_private=False, leave=True)


async def test_relayer_releases_once_the_extended_deadline_is_final_and_again_after_a_failed_check(prepared):
    metadata = set_released_by(prepared.artefacts.metadata, "https://ml.example.org/relayer")
    contest = replace(prepared, artefacts=replace(prepared.artefacts, metadata=metadata))
    contest = await contest.publish(replace(CLASS, invited_entries=0))
    await contest.register(0, GOOD)
    first = await contest.fetch()
    async with run_relayer(contest) as running:
        with pytest.raises(Invalid, match="not the test set"):
            await running.client.put_test_set(1, LABELS)
        await running.client.put_test_set(1, contest.test_set)
        await running.work()
    for days, why in ((-1, "must be later"), (9_000, "latest deadline")):
        with pytest.raises(Invalid, match=why):
            await extend_deadline(contest.owner, 1, first.deadline + days * DAY)
    for _repeat in range(2):
        later = await extend_deadline(contest.owner, 1, first.deadline + 90 * DAY)

    async with run_relayer(contest) as running:
        for time, blocks, phase in (
            (first.release_from, FINALITY_BLOCKS, Phase.REGISTRATION),
            (later.release_from, 1, Phase.AWAITING_TEST_SET),
            (later.release_from, FINALITY_BLOCKS, Phase.CHECKING),
        ):
            await contest.warp(time)
            await mine(contest.market.rpc, blocks)
            await running.work()
            assert (await contest.fetch()).phase is phase
        await contest.end_check(Verdict(Code.UNAVAILABLE, 0, 0, 0))
        await running.work()
    assert (await contest.fetch()).details.checks == 2
    with pytest.raises(Invalid, match="too late to extend"):
        await extend_deadline(contest.owner, 1, later.deadline + DAY)


async def test_labels_are_not_uploaded_while_the_contract_would_refuse_the_release(prepared, monkeypatch):
    uploads = []

    async def upload(_pool, _settings, _project_id, test_set):
        uploads.append(test_set)

    monkeypatch.setattr("tests.kit.relayer.upload_test_set", upload)
    metadata = set_released_by(prepared.artefacts.metadata, "https://ml.example.org/relayer")
    contest = replace(prepared, artefacts=replace(prepared.artefacts, metadata=metadata))
    contest = await contest.publish(replace(CLASS, invited_entries=0))
    await contest.register(0, GOOD)
    guardian = SendingContract(contest.market.owner, contest.market.deployment.get_contract(abi.ADMINISTRATION))
    async with run_relayer(contest) as running:
        await running.client.put_test_set(1, contest.test_set)
        await contest.warp((await contest.fetch()).release_from)
        await mine(contest.market.rpc, FINALITY_BLOCKS)
        await guardian.send("pause")
        await running.work()
        assert not uploads
        await contest.warp(*await guardian.simulate("pausedUntil"))
        await running.work()
        assert uploads == [contest.test_set]


async def test_revocation_counts_even_if_only_another_relayer_has_it(prepared):
    contest = await add_release_key(prepared).publish(CLASS)
    second = run_relayer(contest, key=ENTRANTS[1], data_dir=contest.folder / "second")
    async with run_relayer(contest) as running, second as other:
        host = open_host(contest, running.url, other.url)
        await running.client.put_labels(1, LABELS)
        leaked, own = await invite(host, 1, ["Ada", "Al"])
        await enter(running, leaked, BEST, ENTRANTS[0])
        al = await enter(running, own, GOOD)
        await running.work()
        await other.client.revoke(1, parse_join_code(leaked.code).address, host.sign)
        await release_with_real_check(contest)
        await running.work()
        assert len((await running.client.fetch_ranking(1)).rows) == 2
        boards = await fetch_leaderboards(host.reader, 1)
        for board in (boards.public, boards.final):
            assert [(row.account, row.place) for row in board.rows] == [(al.address, 1)]
        assert (await invite(host, 1, ["Ada", "Al"]))[0].code != leaked.code
