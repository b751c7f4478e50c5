"""Tests that a grade sheet says truthfully why a row has no score, and takes nobody's word for a file or a score."""

from dataclasses import replace

import pytest

from tests.chain.services.relayer.test_classes import CLASS, DAY, INVITED, enter, open_host
from tests.kit.chain.competition import BEST, GOOD
from tests.kit.chain.market import SALT
from tests.kit.relayer import LABELS, RELEASE_KEY, add_release_key, release_with_real_check, run_relayer
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Rule
from zarathustra.formats.metadata import set_host_grades
from zarathustra.formats.release_key import encrypt_entry
from zarathustra.relaying.client import RelayedAccount, RelayerClient
from zarathustra.relaying.responses import Evidence
from zarathustra.sdk.competitions.host.closing import describe_closing, would_end_entries
from zarathustra.sdk.competitions.host.grades import fetch_grades
from zarathustra.sdk.competitions.host.invitations import invite
from zarathustra.sdk.projects.listing import list_projects
from zarathustra.sdk.publishing.flow import check_grading, declare_grading
from zarathustra.sdk.publishing.folders import LocalProject

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def test_new_class_explains_each_gap_and_refuses_another_file(prepared, tmp_path, monkeypatch):
    artefacts = replace(prepared.artefacts, metadata=set_host_grades(prepared.artefacts.metadata, host_grades=True))
    contest = await add_release_key(replace(prepared, artefacts=artefacts)).publish(CLASS)
    (roster := tmp_path / "roster.csv").write_text("Name,Email\nAda,ada@x.org")
    async with run_relayer(contest) as running:
        host = open_host(contest, running.url)

        async def grade(test_set=contest.test_set):
            return await fetch_grades(host, 1, roster, test_set=test_set)

        await running.client.put_labels(1, LABELS)
        await enter(running, (await invite(host, 1, roster))[0], GOOD)
        await running.work()
        assert "deadline has not passed" in (await grade())[0].note
        await contest.warp((await contest.fetch()).deadline)
        assert "no copy of the test set" in (await grade(None))[0].note
        with pytest.raises(Invalid, match="not the file that was sealed"):
            await grade(LABELS)
        [ada] = await grade()
        assert (ada.status, ada.note) == ("ranked", "")

        roster.write_text("Name,Email\nAda,ada@y.org")
        renamed, former = await grade()
        assert (renamed.final_score, former.final_score) == (None, ada.final_score)
        assert "earlier link" in renamed.note
        assert "Invited as Ada (ada@x.org)" in former.note

        async def collect_better_file(*_arguments):
            return encrypt_entry(RELEASE_KEY.public, BEST, SALT)

        monkeypatch.setattr(RelayedAccount, "collect", collect_better_file)
        _, swapped = await grade()
        assert (swapped.status, swapped.final_score) == ("not scored", None)
        assert "not the entry that the student registered" in swapped.note


async def test_inviting_again_on_a_second_machine_keeps_the_warning_about_ids(prepared, tmp_path, monkeypatch):
    artefacts = replace(prepared.artefacts, metadata=set_host_grades(prepared.artefacts.metadata, host_grades=True))
    contest = await add_release_key(replace(prepared, artefacts=artefacts)).publish(CLASS)
    (roster := tmp_path / "roster.csv").write_text("Name,Student ID\nAda,401")
    async with run_relayer(contest) as running:
        host = open_host(contest, running.url)
        await running.client.put_labels(1, LABELS)
        monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "first"))
        await enter(running, (await invite(host, 1, roster))[0], GOOD)
        await running.work()
        for machine, warnings in ("first", 0), ("second", 2):
            monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / machine))
            notices = []
            await invite(host, 1, roster, notify=notices.append)
            await fetch_grades(host, 1, roster, notify=notices.append)
            assert sum("no record" in notice.text for notice in notices) == warnings


async def test_earlier_class_keeps_its_links_and_rules_and_its_ending_is_named(prepared):
    contest = await add_release_key(prepared).publish(CLASS)
    async with run_relayer(contest) as running:
        host = open_host(contest, running.url)
        await running.client.put_labels(1, LABELS)
        [ada] = await invite(host, 1, ["Ada"], website="https://ml.example.org")
        assert ada.link == f"https://ml.example.org/projects/1/enter#{ada.code}"
        assert not await would_end_entries(host.reader, 1)
        await enter(running, ada, GOOD)
        await running.work()
        assert "never be scored" in await describe_closing(host.reader, 1)
        assert await would_end_entries(host.reader, 1)
        assert [listing.entries for listing in await list_projects(host.reader, limit=1)] == [1]
        await contest.warp((await contest.fetch()).deadline + 30 * DAY)
        await contest.keep("skip")
        assert not await would_end_entries(host.reader, 1)
        [row] = await fetch_grades(host, 1, ["Ada"], test_set=contest.test_set, late={"Ada": GOOD})
        assert (row.final_score, row.late_score is not None) == (None, True)
        assert "No score will come, because the time for releasing" in row.note
        with pytest.raises(Invalid, match="do not let the host read"):
            await fetch_grades(host, 1, ["Ada"], test_set=contest.test_set, save=print)


async def test_self_reported_score_is_no_grade(prepared, monkeypatch):
    contest, fetch_ranking = await add_release_key(prepared).publish(CLASS), RelayerClient.fetch_ranking

    async def fetch_unchecked(*arguments):
        ranking = await fetch_ranking(*arguments)
        return replace(ranking, rows=tuple(replace(row, evidence=Evidence.SELF_REPORTED) for row in ranking.rows))

    async with run_relayer(contest) as running:
        host = open_host(contest, running.url)
        await running.client.put_labels(1, LABELS)
        await enter(running, (await invite(host, 1, ["Ada"]))[0], GOOD)
        await running.work()
        await release_with_real_check(contest)
        await running.work()
        assert (await fetch_grades(host, 1, ["Ada"]))[0].status == "ranked"
        monkeypatch.setattr(RelayerClient, "fetch_ranking", fetch_unchecked)
        assert (await fetch_grades(host, 1, ["Ada"]))[0].final_score is None


async def test_only_a_class_with_a_relayer_gets_the_rule(prepared):
    contest, url = add_release_key(prepared), "http://127.0.0.1:1"

    def declare(terms, *urls, artefacts=contest.artefacts):
        network = replace(contest.reader.network, relayers=urls)
        project = LocalProject(contest.folder, artefacts, terms, contest.test_set)
        rules = [finding.rule for finding in (*project.findings, *check_grading(project, network))]
        return declare_grading(project, network).spec.metadata.host_grades, rules

    assert declare(CLASS, url) == (True, [])
    assert declare(INVITED, url) == declare(INVITED) == (False, [])
    assert declare(CLASS) == (False, [Rule.UNGRADABLE_CLASS])
    assert declare(CLASS, url, artefacts=prepared.artefacts) == (False, [Rule.NO_RELEASE_KEY])
