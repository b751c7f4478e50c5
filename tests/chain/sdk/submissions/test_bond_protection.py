"""Tests that a bad model, a new champion and a lost machine cost no bond. Dry runs use the sandbox by default."""

import asyncio
import shutil
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.kit.chain.accounts import open_account, publish
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, IMPROVED, OWNER, TestMarket, Verdict
from tests.kit.chain.releases import on_unsealed_contracts
from tests.kit.dry_runs import EXPOSED, FORCED, UNTRIED, lack_sandbox, never_score, predict
from tests.kit.line_project import GOAL, LINE_TERMS, build_artefacts, build_model, open_with_key
from tests.kit.waiting import within
from zarathustra.chain.contract_releases import NEWEST, SEVENTH
from zarathustra.chain.contracts import COIN
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.outcomes import Code, Outcome
from zarathustra.core.reasons import Reason
from zarathustra.sdk.api.projects import ProjectHandle
from zarathustra.sdk.evaluation import dry_runs
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.projects.champion_records import fetch_champion_record
from zarathustra.sdk.submissions.contributor import commit, create_ticket, reveal, save_or_reuse_ticket
from zarathustra.sdk.submissions.flow import commit_model, enter, resume_submission
from zarathustra.sdk.submissions.retrying import Notice
from zarathustra.sdk.submissions.sponsored import prepare_entry
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.sdk.training.starter_kit import pull_project
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture", "tests.kit.in_process_scoring"]
pytestmark = pytest.mark.usefixtures("in_process_scoring")

BAD, FAIR, GOOD, BEST = map(build_model, (2, 0.7, 0.5, 0.1))


@dataclass
class Notebook:
    """A contributor who has pulled project 1."""

    market: TestMarket
    client: Client
    folder: Path
    machine: Path
    notices: list[Notice] = field(default_factory=list)

    @property
    def tickets(self):
        return TicketFolder(self.machine / "tickets")

    @property
    def output(self):
        return " ".join(notice.text for notice in self.notices)

    def lose_machine(self):
        shutil.rmtree(self.machine)

    async def pull(self):
        return await pull_project(self.client.reader, 1, self.folder)

    async def submit(self, model, **options):
        options = {"accepted": EXPOSED} | options
        entered = await within(enter(self.client, self.tickets, 1, model, notify=self.notices.append, **options))
        entered.end(self.tickets, is_final=False)
        return entered

    async def count_bonds(self):
        return len(await self.market.reader.fetch_indexes_of(1, self.client.address))

    async def add_rival(self, *, wins=True):
        rival = open_account(self.market, ACCOUNTS[OWNER])
        ticket = await create_ticket(rival, 1, await rival.writer.add(GOOD))
        await reveal(rival, ticket, await commit(rival, ticket))
        if wins:
            await self.market.certify(IMPROVED)


@pytest.fixture
async def notebook(market, tmp_path, monkeypatch, request):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "machine"))
    await publish(market, LINE_TERMS, artefacts=build_artefacts(getattr(request, "param", GOAL)))
    opened = Notebook(market, open_with_key(market, ACCOUNTS[CONTRIBUTOR]), tmp_path / "pulled", tmp_path / "machine")
    await opened.pull()
    return opened


@pytest.mark.parametrize("notebook", [GOAL, None], indirect=True)
async def test_worse_model_is_stopped_before_the_first_win_unless_it_is_forced(notebook, capsys):
    with pytest.raises(Invalid, match=r"bond_at_risk.*WORSE in a dry run.*--accept fails-dry-run"):
        await notebook.submit(BAD)
    assert "trying your model against the champion" in capsys.readouterr().err
    assert await notebook.count_bonds() == 0
    assert not notebook.tickets.list_open(notebook.market.deployment, notebook.client.address).tickets
    await notebook.submit(BAD, score=never_score, accepted=FORCED)
    assert "WORSE in a dry run" in notebook.output
    assert await notebook.count_bonds() == 1


async def test_python_stops_for_the_recorded_dry_run(notebook, tmp_path, monkeypatch):
    def run(work):
        return asyncio.run_coroutine_threadsafe(work, loop).result()

    loop, client, file = asyncio.get_running_loop(), notebook.client, tmp_path / "model.safetensors"
    connection = SimpleNamespace(
        has_key=True, read=lambda work: run(work(client.reader)), act=lambda work: run(work(client, notebook.tickets))
    )
    project = ProjectHandle(connection, 1)
    file.write_bytes(BAD)
    assert "cost you the fee of" in (await asyncio.to_thread(project.dry_run, file)).warnings[-1]
    monkeypatch.setattr(dry_runs, "_try_against_champion", never_score)

    for send in (project.submit, project.commit):
        with pytest.raises(Invalid, match="WORSE in a dry run"):
            await asyncio.to_thread(send, file)

    assert await notebook.count_bonds() == 0


async def test_dry_run_without_a_verdict_on_the_model_stops_the_submission(notebook):
    async def lack_scipy(*_):
        raise Retry(Reason.NO_SCIPY, "this project's evaluator needs scipy")

    for score, cause in ((lack_scipy, "needs scipy"), (predict(Outcome.EVALUATOR_FAILED), "EVALUATOR_FAILED")):
        with pytest.raises(Invalid, match=f"was not tried.*{cause}"):
            await notebook.submit(BEST, score=score)
    assert await notebook.count_bonds() == 0


async def test_submission_that_a_failed_dry_run_stops_names_the_other_numpy(notebook):
    about_numpy = Finding(Rule.DRY_RUN_VERSIONS, "This machine has numpy 9.0.")

    async def fail(outcome, *arguments):
        return replace(await predict(outcome)(*arguments), findings=(about_numpy,))

    for outcome in (Outcome.EVALUATOR_FAILED, Outcome.INVALID):
        with pytest.raises(Invalid, match=rf"{outcome.name}.*numpy 9\.0"):
            await notebook.submit(BEST, score=partial(fail, outcome))


@pytest.mark.parametrize("uses_wallet", [False, True])
@on_unsealed_contracts
async def test_model_that_operators_judged_worse_is_not_paid_for_again(notebook, uses_wallet):
    if uses_wallet:
        notebook.client = replace(notebook.client, derive_salt=None)
    await notebook.submit(BAD, score=lack_sandbox)
    await notebook.market.certify(Verdict(challenger_score=-5_000_000, gain_lower_bound=-5_000_000))
    notebook.lose_machine()
    with pytest.raises(Invalid, match="was WORSE than the same champion"):
        await notebook.submit(BAD, score=lack_sandbox)
    assert "WORSE as submission 1" in notebook.output
    assert await notebook.count_bonds() == 1
    assert (await notebook.submit(BAD, **UNTRIED)).index == 2


async def test_other_file_pays_no_second_bond_beside_a_lost_ticket(notebook):
    await commit_model(notebook.client, notebook.tickets, 1, FAIR, **UNTRIED)
    notebook.lose_machine()
    with pytest.raises(Invalid, match="submission 1 is not revealed"):
        await notebook.submit(BEST, score=lack_sandbox)
    assert await notebook.count_bonds() == 1
    assert (await notebook.submit(FAIR, score=never_score)).index == 1


async def test_third_pending_commit_says_what_to_do(notebook):
    for model in (FAIR, GOOD):
        await commit_model(notebook.client, notebook.tickets, 1, model, **UNTRIED)
    with pytest.raises(Invalid, match=r"as many pending submissions.*submission resume --wait") as caught:
        await commit_model(notebook.client, notebook.tickets, 1, BEST)
    assert caught.value.details["error"] == "TooManyPendingOfAccount"


async def test_after_a_win_only_a_model_that_would_lose_its_bond_is_stopped(notebook):
    await notebook.add_rival()
    await notebook.pull()
    with pytest.raises(Invalid, match=r"new_champion.*WORSE in a dry run"):
        await notebook.submit(FAIR)
    assert await notebook.count_bonds() == 0
    await notebook.submit(BEST)
    assert "beats the current champion" in notebook.output
    assert "close to the test's noise" not in notebook.output


async def test_lucky_dry_run_is_reported_with_its_chance(notebook, monkeypatch):
    monkeypatch.setattr(dry_runs, "_forecast", lambda *_: (0.55, 0.0))
    await notebook.submit(BEST)
    assert "wins on only about 55% of the operators' seeds" in notebook.output


async def test_own_win_is_not_announced_as_a_rivals(notebook):
    await notebook.submit(FAIR, **UNTRIED)
    await notebook.market.certify(IMPROVED)
    await notebook.submit(BEST, **UNTRIED)
    assert "your own submission 1" in notebook.output
    assert "since you started" not in notebook.output


async def test_without_a_sandbox_a_new_machine_warns_and_runs_no_code(notebook, monkeypatch):
    async def has_no_sandbox(_scorer):
        return False

    monkeypatch.setattr(dry_runs, "has_sandbox", has_no_sandbox)
    monkeypatch.setattr(dry_runs, "score_unsandboxed", never_score)
    await notebook.add_rival()
    notebook.lose_machine()
    await notebook.submit(FAIR)
    assert "was not tried against the champion (this machine has no sandbox)" in notebook.output
    assert await notebook.count_bonds() == 1


async def test_sponsored_entry_that_would_lose_its_bond_is_stopped(notebook):
    await notebook.add_rival()
    with pytest.raises(Invalid, match="WORSE in a dry run"):
        await prepare_entry(notebook.client, notebook.tickets, 1, FAIR)
    ticket = await prepare_entry(notebook.client, notebook.tickets, 1, FAIR, **UNTRIED)
    assert ticket.model_cid == compute_cid(FAIR)


@pytest.mark.parametrize("notebook", [GOAL, None], indirect=True)
async def test_without_a_sandbox_a_model_that_is_older_than_the_champion_is_stopped(notebook):
    await notebook.add_rival()
    with pytest.raises(Invalid, match=r"dry-run 1 .*--accept untried-model"):
        await notebook.submit(BEST, score=lack_sandbox)
    await notebook.submit(BEST, **UNTRIED)
    assert await notebook.count_bonds() == 1


async def test_unpaid_ticket_is_checked_again_when_it_is_resumed_unless_it_was_forced(notebook):
    client, tickets = notebook.client, notebook.tickets
    saved, forced = [await save_or_reuse_ticket(client, tickets, 1, compute_cid(model), model) for model in (FAIR, BAD)]
    tickets.add_accepted(saved[1], EXPOSED)
    tickets.add_accepted(forced[1], FORCED)
    await notebook.add_rival()
    with pytest.raises(Invalid, match="new champion"):
        await resume_submission(client, tickets, *saved, score=predict(Outcome.WORSE))
    assert (await notebook.count_bonds(), saved[0].exists()) == (0, False)
    await within(resume_submission(client, tickets, *forced, score=predict(Outcome.WORSE)))
    assert await notebook.count_bonds() == 1


@on_unsealed_contracts
async def test_hopeless_model_that_is_overtaken_in_the_queue_stays_private(notebook):
    await notebook.add_rival(wins=False)
    await commit_model(notebook.client, notebook.tickets, 1, FAIR, **UNTRIED)
    await notebook.market.certify(IMPROVED)
    await notebook.submit(FAIR)
    assert (await notebook.market.reader.fetch_submission(1, 2)).outcome is Outcome.UNREVEALED
    with pytest.raises(Retry):
        await notebook.market.artefacts.fetch(compute_cid(FAIR), max_bytes=1_000)


@pytest.mark.parametrize("is_interrupted", [False, True])
@on_unsealed_contracts
async def test_rival_who_wins_just_before_the_commit_costs_one_fee(notebook, is_interrupted):
    market, client = notebook.market, notebook.client
    await notebook.add_rival(wins=False)
    (await fetch_champion_record(client.reader, 1)).save_dry_run(compute_cid(FAIR), Outcome.IMPROVED)
    saved = await save_or_reuse_ticket(client, notebook.tickets, 1, compute_cid(FAIR), FAIR)
    await market.certify(IMPROVED)
    await commit(client, saved[1])
    if is_interrupted:
        (await fetch_champion_record(client.reader, 1)).save_dry_run(compute_cid(FAIR), Outcome.WORSE)

    await within(resume_submission(client, notebook.tickets, *saved, score=predict(Outcome.WORSE)))

    with pytest.raises(Retry):
        await market.artefacts.fetch(compute_cid(FAIR), max_bytes=1_000)
    await market.certify(Verdict(Code.UNAVAILABLE, 0, 0))
    assert await market.reader.fetch_credit(client.address, COIN) == LINE_TERMS.bond - LINE_TERMS.fee


async def test_copy_of_the_champion_is_stopped(notebook):
    with pytest.raises(Invalid, match="already the champion"):
        await notebook.submit(build_artefacts().parameters, score=never_score)


@pytest.mark.parametrize("market", [NEWEST, SEVENTH], ids=["sealed", "plain"], indirect=True)
async def test_key_and_model_restore_a_submission_until_it_is_final(notebook):
    await notebook.add_rival(wins=False)
    index = await commit_model(notebook.client, notebook.tickets, 1, BEST, **UNTRIED)
    await notebook.market.certify(Verdict())
    for _stage in ("committed", "revealed"):
        notebook.lose_machine()
        first = await notebook.submit(BEST, score=never_score)
        assert (first.index, await notebook.count_bonds()) == (index, 1)
    await notebook.market.certify(Verdict())
    second = await notebook.submit(BEST, score=predict(Outcome.IMPROVED))
    assert (second.index, second.ticket.salt != first.ticket.salt) == (index + 1, True)


async def test_commit_from_long_ago_is_restored(market, tmp_path):
    await publish(market, replace(LINE_TERMS, reveal_blocks=200), artefacts=build_artefacts())
    client = open_with_key(market, ACCOUNTS[CONTRIBUTOR])
    await commit_model(client, TicketFolder(tmp_path / "first"), 1, BEST, **UNTRIED)
    await open_account(market, ACCOUNTS[OWNER]).market.commit(1, b"\1" * 32, value=LINE_TERMS.bond)
    await market.rpc.call("anvil_mine", hex(140))
    for machine in ("second", "third"):
        assert (await within(enter(client, TicketFolder(tmp_path / machine), 1, BEST))).index == 1


@on_unsealed_contracts
async def test_ticket_with_a_random_salt_still_works_and_is_not_paid_again(notebook):
    await commit_model(replace(notebook.client, derive_salt=None), notebook.tickets, 1, BEST, **UNTRIED)
    assert (await notebook.submit(BEST)).index == 1
    notebook.lose_machine()
    with pytest.raises(Invalid, match="submission watch 1 1"):
        await notebook.submit(BEST)


@pytest.mark.parametrize("is_old_folder", [False, True])
async def test_pulling_again_updates_the_champion_and_loses_no_file(notebook, is_old_folder):
    edited = {"train.py": b"mine", "notes.txt": b"mine", "champion.safetensors": FAIR}
    for name, content in edited.items():
        (notebook.folder / name).write_bytes(content)
    if is_old_folder:
        (notebook.folder / ".pulled.json").unlink()
    notebook.lose_machine()
    await notebook.add_rival()
    await notebook.pull()
    assert [(notebook.folder / name).read_bytes() for name in edited] == [b"mine", b"mine", GOOD]
    assert [path.read_bytes() for path in notebook.folder.glob("champion-*")] == [FAIR]
    with pytest.raises(Invalid, match="new champion"):
        await notebook.submit(FAIR, score=lack_sandbox)
    with pytest.raises(Invalid, match="another project"):
        await pull_project(notebook.client.reader, await publish(notebook.market), notebook.folder)
