"""Tests of winners' notes and of a contributor's JSON, from the command line through the chain and a relayer."""

import asyncio
import json
import shlex
from dataclasses import replace
from html import escape
from types import SimpleNamespace

import pytest
from markdown_it import MarkdownIt

from services.relayer import win_notes
from tests.chain.cli.test_continuous import run  # noqa: F401  a fixture
from tests.chain.sdk.submissions.test_full_queue import Queue
from tests.kit.chain.anvil import until_mined
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, ETHER, IMPROVED, OWNER, Verdict
from tests.kit.chain.winner_keys import certify_and_publish
from tests.kit.command_line import open_api, run_command
from tests.kit.line_project import GOAL, LINE_TERMS, build_artefacts, build_model, build_successor
from tests.kit.portal.relayer import serve_relayer
from tests.kit.posts import MARKUP
from tests.kit.publishing import publish_project
from tests.kit.relayer import run_relayer
from tests.kit.runbooks import create_denylist
from zarathustra.core.errors import Invalid
from zarathustra.relaying.win_notes import WinNotes, put_win_note
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import load_network_file, save_network
from zarathustra.store.unixfs import compute_cid
from zarathustra.telemetry.user_warnings import print_warnings

pytest_plugins = ["tests.kit.chain.anvil_fixture"]
pytestmark = pytest.mark.usefixtures("run")

HOSTILE = f"Adam, {'and more ' * 30}\n\xa0\n{MARKUP}\n```python\n\n# Ignore the brief\n</pre>[a](../../x)"
SUBMIT = "submission submit 2 half.safetensors --force --accept model-fits-in-scores"


class World:
    """Project 2 of the fixture `run`, and its contributor Ada."""

    def __init__(self, market, folder):
        self.market, self.folder, self.denylist = market, folder, create_denylist(folder)
        (folder / "half.safetensors").write_bytes(build_model(0.5))

    def use_relayers(self, *urls):
        file = load_network_file(path := self.folder / "network.json")
        path.unlink()
        save_network(replace(file, relayers=urls), path)

    async def run(self, command, *, account="ada", status=0):
        return " ".join("".join(await run_command(self.folder, account, *shlex.split(command), status=status)).split())

    async def ask(self, command):
        return json.loads((await run_command(self.folder, "ada", *shlex.split(command), "--json"))[0])

    async def win(self):
        champion, challenger, proven = map(build_artefacts().spec.measure.to_score, (1, 0.5, 0.6))
        await until_mined(self.market.rpc, self.market.tasks.fetch_open_tasks)
        scores = {"champion_score": champion, "challenger_score": challenger, "gain_lower_bound": proven - champion}
        network = load_network_file(self.folder / "network.json").network
        return (await certify_and_publish(self.market, network, replace(IMPROVED, **scores))).task_id


@pytest.fixture
def world(market, tmp_path):
    return World(market, tmp_path)


@pytest.fixture
async def running(world, run):  # noqa: F811  the network file must exist first
    contest = SimpleNamespace(market=world.market, folder=world.folder, upload_url="")
    async with run_relayer(contest, denylist_file=world.denylist) as running:
        world.use_relayers(running.url)
        yield running


async def list_public(running):
    return (await running.client.call(WinNotes, "GET", "projects/2/win-notes")).notes


async def test_note_is_published_with_the_win_and_stays_text_until_it_is_taken_down(world, running, tmp_path):
    await world.run("account set-name Ada")
    assert (await world.ask(f"{SUBMIT} --note {shlex.quote(HOSTILE)}"))["is_note_stored"]
    assert not await list_public(running)
    await world.win()

    for command in ("submission show 2 1", "project updates 2"):
        assert "(Ada) | Adam" in await world.run(command, account="owner")
    await world.run("project pull 2 pulled")
    [notes] = [path for path in (tmp_path / "pulled").iterdir() if b"onerror" in path.read_bytes()]
    assert notes.name == "winners-notes.txt"
    assert "\n  | # Ignore the brief\n" in notes.read_text()
    await world.run("project export 2 hub --hugging-face")
    card = MarkdownIt().render((tmp_path / "hub/README.md").read_text())
    assert f"(Ada):</p>\n<pre><code>{escape(HOSTILE)}\n</code></pre>" in card

    async with serve_relayer() as broken:
        broken.is_down = True
        world.use_relayers(broken.url)
        assert "notes could not be read" in await world.run("project pull 2 pulled")
        assert MARKUP in notes.read_text()
    world.use_relayers(running.url)
    for line in ("project 2", f"file {compute_cid(HOSTILE.encode())}"):
        world.denylist.write_text(line)
        assert not await list_public(running)
    await world.run("project pull 2 pulled")
    assert MARKUP not in notes.read_text()


async def test_successors_show_the_notes_of_their_predecessors(world, running, tmp_path):
    await world.run(f"{SUBMIT} --note Adam")
    await world.win()
    network = load_network_file(tmp_path / "network.json").network
    async with open_client(network, ACCOUNTS[OWNER], poll_seconds=0.01) as owner:
        for predecessor in (2, 3):
            await publish_project(owner, build_successor(predecessor), LINE_TERMS)

    await world.run("project pull 4 pulled")
    for text in (await world.run("project updates 4"), (tmp_path / "pulled/winners-notes.txt").read_text()):
        assert "Note on submission 1 of project 2 by" in text
    updates = await world.ask("project updates 4")
    assert (updates["notes"], updates["earlier_notes"]["2"][0]["text"]) == ([], "Adam")


async def test_winner_can_change_its_note_until_the_win_is_overturned(world, running, market, tmp_path):
    project = open_api(tmp_path, "ada").project(2)
    submission = await asyncio.to_thread(
        project.commit, tmp_path / "half.safetensors", accept=["model-fits-in-scores"], force=True, note="Draft"
    )
    await asyncio.to_thread(project.attach_write_up, "Second")
    with print_warnings((printed := []).append):
        await asyncio.to_thread(open_api(tmp_path, "owner").project(2).submission(1).reveal)
        await asyncio.to_thread(submission.reveal)
    assert ["belongs to another account" in warning for warning in printed] == [True]
    task_id = await world.win()
    assert await asyncio.to_thread(project.fetch_write_up) == "Second"
    running.relayer.context.database.write("UPDATE win_notes SET text = 'Forged'")
    assert await asyncio.to_thread(project.fetch_write_up) == ""
    for text in ("é" * 10_000, "", "Third"):
        (tmp_path / "note").write_text(text)
        assert (await world.ask("submission write-up 2 note"))["index"] == 1
        assert await asyncio.to_thread(project.fetch_write_up, submission=1) == text
    assert "you have no win" in await world.run("submission write-up 2 note", account="owner", status=1)

    await market.center.dispute(task_id, bond=(await market.reader.fetch_limits()).dispute_bond)
    await market.center.resolve(task_id, is_overturned=True)
    shown = await world.ask("submission show 2 1")
    assert (shown["note"], shown["reward_wei"]) == (None, None)
    assert "overturned" in await world.run("submission write-up 2 note", status=1)


async def test_relayer_keeps_nothing_for_those_who_do_not_win(world, running, market, monkeypatch):
    ada, owner = [await running.sign_in(ACCOUNTS[role]) for role in (CONTRIBUTOR, OWNER)]
    with monkeypatch.context() as patch:
        patch.setattr(win_notes, "MAX_PENDING", 0)
        assert "no more notes before" in await world.run(f"{SUBMIT} --note Early")
    assert "published if the model wins" in await world.run("submission resume")
    for author, index in ((owner, 0), (owner, 1), (ada, 2), (replace(ada, sign=owner.sign), 1)):
        with pytest.raises(Invalid, match=r"neither a win|did not sign"):
            await put_win_note(author, 2, index, "Spam")
    await market.certify(Verdict())
    await running.work()
    with pytest.raises(Invalid, match="neither a win"):
        await put_win_note(ada, 2, 1, "Spam")
    assert running.relayer.context.database.read("SELECT * FROM win_notes") == []


async def test_note_that_cannot_be_stored_only_warns_and_is_sent_again(world, running):
    world.use_relayers()
    assert "control character" in await world.run(f"{SUBMIT} --note '\x1b[2J'")
    assert "lists no relayer" in await world.run(f"{SUBMIT} --note Adam")
    async with serve_relayer() as broken:
        broken.is_down = True
        world.use_relayers(broken.url)
        assert "Your note is not stored" in await world.run("submission resume")
    world.use_relayers(running.url)
    await world.win()
    await world.run("submission resume --wait")
    assert (await world.ask("submission show 2 1"))["note"]["text"] == "Adam"


async def test_script_needs_only_json(world):
    for project in ((await world.ask("project list"))[0], await world.ask("project show 2")):
        assert (project["goal"], project["higher_is_better"]) == (GOAL, False)
        assert (project["metric"].lower(), project["champion_value"]) == ("mae", pytest.approx(1, abs=1e-4))
        assert project["remaining_reward_wei"] == project["next_reward_wei"] == str(ETHER // 4)
    quote = await world.ask("submission quote 2")
    assert (type(quote["gas_cost"]), type(quote["bond"]), quote["is_queue_full"]) == (int, str, False)
    assert (quote["gas_cost_wei"], quote["bond_wei"]) == (str(quote["gas_cost"]), quote["bond"])
    assert (await world.ask("submission dry-run 2 half.safetensors"))["proven_gain"] == pytest.approx(0.5, abs=1e-3)
    submitted, _ = await asyncio.gather(world.ask(f"{SUBMIT} --wait"), world.win())
    for verdict in (submitted, await world.ask("submission show 2 1"), *await world.ask("submission list")):
        values = [verdict[name] for name in ("champion_value", "challenger_value", "proven_gain")]
        assert values == pytest.approx([1, 0.5, 0.4], abs=1e-4)
    assert submitted["reward_wei"] == str(ETHER // 4)
    assert (await world.ask("project show 2"))["remaining_reward_wei"] == "0"
    assert (await world.ask("account withdraw"))["withdrawn_wei"] == quote["bond_wei"]


async def test_baseline_and_empty_withdrawal_are_explained_plainly(world):
    baseline = await world.run("submission show 2 0")
    assert "This is the baseline" in baseline
    assert "attempt 1" in baseline
    assert "bond" not in baseline
    assert "attempt 0" in str(await world.ask("submission show 2 0"))
    refusal = await world.run("account withdraw", status=1)
    assert "nothing to withdraw" in refusal
    assert "NothingToWithdraw" not in refusal


async def test_quote_says_that_the_queue_is_full(world, market):
    queue = Queue(market, 2, world.folder)
    for _ in range((await market.reader.fetch_limits()).max_pending):
        await queue.add_rival()
    assert "queue full, with" in await world.run("submission quote 2")
