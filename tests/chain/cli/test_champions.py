"""Tests of earlier champions, of the warning about a collapse, and of successors, on the real contracts."""

import asyncio
import json
import os
import re
import shlex
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest
import torch

from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, IMPROVED, OWNER, Verdict
from tests.kit.chain.winner_keys import certify_and_publish
from tests.kit.command_line import fill_folder, open_api, run_command
from tests.kit.dry_runs import record_win
from tests.kit.line_project import EVALUATOR, LINE_TERMS, build_artefacts, build_model, build_successor, compute_loss
from tests.kit.publishing import publish_project
from tests.kit.waiting import within
from zarathustra import Invalid, check_project, create_continuous
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.sdk.competitions.host.closing import close_project
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import save_network
from zarathustra.sdk.network.files import NetworkFiles
from zarathustra.sdk.projects.folder import load_artefacts
from zarathustra.sdk.projects.predecessor import RECORD
from zarathustra.sdk.publishing.flow import prepare_publication
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture", "tests.kit.in_process_scoring"]
pytestmark = pytest.mark.usefixtures("in_process_scoring")

ABOUT = {"title": "A line", "description": "Find its slope.", "tags": ["toy"]}
CORRECTED = """
def evaluate(model, rng):
    x = rng.choice([-1.0, 1.0], (256, 1))
    return -abs(model(x) - 0.4 * x)
"""
RARE_FAILURE = """
def evaluate(model, rng):
    x = rng.choice([-1.0, 1.0], (1024, 1))
    y = model(x)
    return abs(y - x) + 1000 * (rng.random() < {chance}) * (abs(y) > 0.7)
"""


class Line:
    """The line project as project 2, with verdicts that the test chooses."""

    def __init__(self, market, client, folder):
        self.market, self.client, self.folder = market, client, folder
        self.owner = open_api(folder, "owner")

    async def run(self, command, status=0):
        return " ".join("".join(await run_command(self.folder, "owner", *shlex.split(command), status=status)).split())

    async def submit(self, loss, project_id=2):
        project = open_api(self.folder, "ada").project(project_id)
        model = await asyncio.to_thread(project.convert, {"weight": torch.tensor([[1 - loss]])})
        await record_win(self.client.reader.network, project_id, model, Path(os.environ["XDG_CONFIG_HOME"]))
        await asyncio.to_thread(project.submit, model, accept=["model-fits-in-scores"], force=True)

    async def certify(self, champion_loss, loss):
        champion, challenger = map(build_artefacts().spec.measure.to_score, (champion_loss, loss))
        verdict = IMPROVED if loss < champion_loss else Verdict()
        verdict = replace(verdict, champion_score=champion, challenger_score=challenger)
        await certify_and_publish(self.market, self.client.reader.network, verdict)

    async def settle(self, champion_loss, loss):
        await self.submit(loss)
        await self.certify(champion_loss, loss)

    async def create(self, name, evaluator=EVALUATOR, after=2, **options):
        path, module = self.folder / "evaluator.py", torch.nn.Linear(1, 1, bias=False)
        path.write_text(evaluator)
        return await asyncio.to_thread(
            create_continuous, self.folder / name, module, None, path, after=after, network=self.owner, **options
        )

    async def validate(self, name, notify):
        project = load_project(self.folder / name)
        await prepare_publication(self.client.reader, self.client.address, project, notify)


@pytest.fixture
async def line(market, anvil, tmp_path):
    accounts = {"owner": ACCOUNTS[OWNER], "ada": ACCOUNTS[CONTRIBUTOR]}
    async with fill_folder(market, anvil.url, tmp_path, accounts) as file:
        (tmp_path / "network.json").unlink()
        save_network(enabled := replace(file, formats=OPT_IN_FORMATS), tmp_path / "network.json")
        async with open_client(enabled.network, ACCOUNTS[OWNER], poll_seconds=0.01) as client:
            metadata = json.dumps(json.loads(build_artefacts().metadata) | ABOUT).encode()
            await publish_project(client, replace(build_artefacts(), metadata=metadata), LINE_TERMS)
            project = Line(market, client, tmp_path)
            await project.certify(1, 1)
            await project.settle(1, 0.5)
            yield project


async def test_owner_gets_a_collapsed_champion_only_by_its_number_and_goes_back(line, tmp_path):
    await line.settle(0.5, 0.25)
    assert "collapsed" not in await line.run("project show 2")
    await line.settle(100.0, 100.0)

    for target in ("last.onnx", "last --hugging-face"):
        assert re.search("--champion 1.*its number, 2", await line.run(f"project export 2 {target}", status=1))
    exports = "export 2 last.onnx --champion 2", "export 2 last --hugging-face --champion 2"
    for command in ("show 2", "pull 2 entry", *exports):
        output = await line.run(f"project {command}")
        assert "--champion 1" in output, command
        assert '"event"' not in output, "the warning is text, not a log line"
    assert "--champion 1" in (tmp_path / "entry/brief.md").read_text()
    assert "model-index" not in (tmp_path / "last/README.md").read_text()
    assert "has collapsed" in (tmp_path / "last/README.md").read_text()
    assert '"fallback_champion": 1' in await line.run("project show 2 --json")

    assert "collapsed" not in await line.run("project pull 2 entry --champion 1")
    assert "weights of submission 1" in (tmp_path / "entry/brief.md").read_text()
    for target in ("hub --hugging-face", "model.onnx"):
        assert "submission 1, an earlier champion" in await line.run(f"project export 2 {target} --champion 1")
    for path in ("entry/champion.safetensors", "hub/model.safetensors"):
        assert compute_loss((tmp_path / path).read_bytes()) == 0.5
    assert (tmp_path / "model.onnx").read_bytes() != (tmp_path / "last.onnx").read_bytes()
    assert "project's id" in await line.run("project export entry other.onnx --champion 1", status=2)

    project, module = line.owner.project(2), torch.nn.Linear(1, 1, bias=False)
    for load in (project.load_champion, partial(project.load_champion_into, module)):
        with pytest.raises(Invalid, match="has collapsed"):
            await asyncio.to_thread(load)
    for champion, weight in ((0, 0), (1, 0.5), (2, 0.75)):
        await asyncio.to_thread(project.load_champion_into, module, champion=champion)
        assert module.weight.item() == weight
    for champion in (-1, 3, 4):
        with pytest.raises(Invalid, match=r"choose from 0 \(the baseline\), 1, 2"):
            await asyncio.to_thread(project.pull, champion=champion)


async def test_successor_waits_for_the_queue_and_refuses_an_outdated_baseline(line, tmp_path):
    await line.create("next", reward="0.5 ETH")
    notices = asyncio.Queue()
    with pytest.raises(Invalid, match=r"still open.*project close 2.*open-predecessor"):
        await line.validate("next", notices.put_nowait)

    await line.submit(0.25)
    await close_project(line.client, 2)
    waiting = asyncio.create_task(line.validate("next", notices.put_nowait))
    assert "1 left" in (await within(notices.get())).text
    await line.certify(0.5, 0.25)
    with pytest.raises(Invalid, match=r'submission 2 has won.*--after 2 .*--goal 0.01 --reward "0.5 ETH"'):
        await within(waiting)

    (tmp_path / "next" / RECORD).unlink()  # as in a folder of release 0.8.0
    assert "outdated" in str(await asyncio.to_thread(check_project, tmp_path / "next", network=line.owner))
    with pytest.raises(Invalid, match="submission 2 has won"):
        await asyncio.to_thread(line.owner.publish, tmp_path / "next")
    assert "--accept outdated-baseline" in await line.run("project publish next --yes --force", status=1)
    assert "--after 2" in await line.run("project extend 2 7d", status=1)
    assert "published project 3" in await line.run(
        "project publish next --yes --accept outdated-baseline,public-champion"
    )
    assert "--after 3" in await line.run("project extend 2 7d", status=1)


async def test_second_successor_is_refused_and_hints_name_the_first(line, tmp_path):
    await close_project(line.client, 2)
    await publish_project(line.client, build_successor(2, 0.5), LINE_TERMS)
    await line.certify(0.5, 0.5)
    await line.submit(0.25, project_id=3)
    await line.certify(0.5, 0.25)
    await close_project(line.client, 3)
    await line.create("next")

    for command in ("show 2", "watch 2"):
        assert re.search("continued in project 3 .*--after 3 ", await line.run(f"project {command}"))
    assert "--after 2" not in await line.run("project list --json")
    with pytest.raises(Invalid, match=r"champion of your project 3 .*--after 3 .*public-champion"):
        await asyncio.to_thread(line.owner.publish, tmp_path / "next", force=True)
    output = await line.run("project publish next --yes --accept public-champion")
    assert re.search("pay twice.*--after 3 .*published project 4", output)


async def test_successor_starts_from_the_model_that_suits_its_evaluator(line, tmp_path):
    await line.settle(0.5, 0.25)
    await close_project(line.client, 2)

    draft = await line.create("next", CORRECTED, metric="fit", higher_is_better=True, goal=-0.001)

    files, notices = load_artefacts(tmp_path / "next"), []
    assert files.parameters == build_model(0.5)
    assert "starts from submission 1 of project 2" in draft.notes["follows"]
    assert "Equal steps" in draft.notes["goal"]  # the other metric's `best` has not carried over
    assert json.loads(files.metadata).items() >= ABOUT.items()
    await line.validate("next", notices.append)
    assert notices == []
    record, metadata = tmp_path / "next" / RECORD, tmp_path / "next" / "metadata.json"
    record.unlink()
    (tmp_path / "next" / "initial.safetensors").write_bytes(build_model(0.75))
    with pytest.raises(Invalid, match="no model of project 2"):
        await line.validate("next", notices.append)
    metadata.write_text(json.dumps(json.loads(metadata.read_text()) | {"predecessor": 9}))
    with pytest.raises(Invalid, match="project 9, which does not exist"):
        await line.validate("next", notices.append)

    await publish_project(line.client, files, LINE_TERMS)
    await line.create("third", after=3, metric="mae", goal=0.01)
    assert load_artefacts(tmp_path / "third").parameters == build_model(0.25)


async def test_successor_of_a_collapsed_champion_starts_without_its_rare_failure(line, tmp_path):
    await line.settle(0.5, 0.25)
    await line.settle(100.0, 100.0)

    with pytest.raises(Invalid, match="collapsed champion is public, and would win"):
        await line.create("next", RARE_FAILURE.format(chance=0.05))
    await line.create("next", RARE_FAILURE.format(chance=0.5))

    assert load_artefacts(tmp_path / "next").parameters == build_model(0.5)


async def test_successor_waits_for_a_model_that_it_cannot_download(line, monkeypatch):
    fetch = NetworkFiles.fetch

    async def lose_baseline(files, cid, **limits):
        if cid == compute_cid(build_artefacts().parameters):
            raise Retry(Reason.UNAVAILABLE, "nobody serves this file")
        return await fetch(files, cid, **limits)

    monkeypatch.setattr(NetworkFiles, "fetch", lose_baseline)
    with pytest.raises(Retry, match="could not download the baseline of project 2"):
        await line.create("next")
