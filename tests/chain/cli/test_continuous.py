"""Tests of a continuous project's rewards, its end and its successor, and of laptops without a sandbox."""

import asyncio
import json
import re
import shlex
from dataclasses import replace

import pytest
import torch
from safetensors.torch import load

from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, IMPROVED, OWNER, Verdict
from tests.kit.chain.winner_keys import certify_and_publish
from tests.kit.command_line import fill_folder, open_api, run_command
from tests.kit.dry_runs import record_win
from tests.kit.line_project import EVALUATOR, GOAL, LINE_TERMS, MODEL, build_artefacts, build_model
from tests.kit.portable_python import run_portably, unpack_client
from tests.kit.publishing import publish_project
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.sdk.network.client import open_client
from zarathustra.sdk.network.config import load_network, save_network
from zarathustra.sdk.projects.folder import load_artefacts

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

TERMS = replace(LINE_TERMS, pool=LINE_TERMS.max_reward, dispute_blocks=20)  # for one win
WINNER = build_model(GOAL / 100)
LAPTOP = """
import os, pathlib, pytest, torch
from zarathustra import check_project, create_continuous
os.environ.update(ZARATHUSTRA_NETWORK="network.json")
NOTE = "sandbox was not tried"
module = torch.nn.Linear(1, 1, bias=False)
module.load_state_dict({"weight": torch.tensor([[0.75]])})
draft = create_continuous("own", module, None, "evaluator.py", metric="mae", goal=0.01)
assert NOTE in " ".join(draft.warnings) and abs(draft.operator_score - 0.25) < 1e-4, draft
assert NOTE in " ".join(check_project("own").warnings)

with open("own/evaluator.py", "ab") as file:
    file.write(b"# This is no longer the file that was created here.")
assert "--trust-owner" in str(check_project("own"))

project = zarathustra.Zarathustra.from_profile().project(2)
project.pull_to("entry"), project.pull_to("entry")
with pytest.raises(zarathustra.Retry, match="trust_owner"):
    project.dry_run(module)
trial = project.dry_run(module, trust_owner=True)
assert trial.is_promoted and NOTE in " ".join(trial.warnings), trial
assert not pathlib.Path(".config/zarathustra/evaluators/sandboxed").exists()
print("score", trial.challenger_score)
"""


@pytest.fixture
async def run(market, anvil, tmp_path):
    """Publish the line project as project 2, and return a function that runs a command and returns its output."""

    async def run_as(account, command, status=0):
        return " ".join("".join(await run_command(tmp_path, account, *shlex.split(command), status=status)).split())

    async with fill_folder(
        market, anvil.url, tmp_path, {"owner": ACCOUNTS[OWNER], "ada": ACCOUNTS[CONTRIBUTOR]}
    ) as file:
        (tmp_path / "network.json").unlink()
        save_network(enabled := replace(file, formats=OPT_IN_FORMATS), tmp_path / "network.json")
        async with open_client(enabled.network, ACCOUNTS[OWNER], poll_seconds=0.01) as owner:
            await publish_project(owner, build_artefacts(), TERMS)
        baseline = build_artefacts().spec.measure.to_score(1)
        await market.certify(Verdict(champion_score=baseline, challenger_score=baseline))
        (tmp_path / "evaluator.py").write_text(EVALUATOR)
        yield run_as


@pytest.fixture
async def won(run, market, tmp_path):
    (tmp_path / "saved").mkdir()  # as by `save_pretrained`
    for name in ("winner.safetensors", "saved/model.safetensors"):
        (tmp_path / name).write_bytes(WINNER)
    await record_win(load_network(tmp_path / "network.json"), 2, WINNER, tmp_path)
    await run("ada", "submission submit 2 saved --force --accept model-fits-in-scores")
    champion, challenger = map(build_artefacts().spec.measure.to_score, (1, GOAL / 100))
    verdict = replace(IMPROVED, champion_score=champion, challenger_score=challenger)
    await certify_and_publish(market, load_network(tmp_path / "network.json"), verdict)


@pytest.mark.usefixtures("won")
async def test_winner_sees_the_reward_and_withdraws_it_on_its_date(run, market, tmp_path):
    announced = re.compile(r"0.25 ETH for submission 1 of project 2; it can be withdrawn from about \d{4}-\d\d-\d\d")
    for command in ("submission resume --wait", "submission show 2 1", "account show", "account withdraw"):
        assert announced.search(await run("ada", command)), command
    assert announced.search(await run("ada", "account withdraw", status=1))
    account = open_api(tmp_path, "ada")
    [reward] = await asyncio.to_thread(account.fetch_withheld_rewards)
    assert json.loads(await run("ada", "account show --json"))["withheld"][0]["until_block"] == reward.until_block

    await market.rpc.call("anvil_mine", hex(reward.until_block - await market.tasks.fetch_block_number()))
    assert await asyncio.to_thread(account.withdraw) == reward.amount == TERMS.max_reward
    paid = await asyncio.to_thread(lambda: account.project(2).submission(1).reward)
    assert (paid.status, paid.amount) == ("credited", reward.amount)


@pytest.mark.usefixtures("won")
async def test_project_without_funds_says_so_and_the_printed_command_continues_it(run):
    for command in ("list", "list --json", "show 2", "watch 2 --until-open"):
        output = await run("ada", f"project {command}")
        assert "OUT_OF_FUNDS" in output
        assert "the pool cannot pay" in output
    await run("owner", re.search("`zarathustra (.*)`", output)[1])
    output = await run("ada", "project show 2")
    assert "OPEN: the goal is reached" in output
    assert "--after 2" in output
    assert "has won" in await run("ada", "submission submit 2 winner.safetensors", status=1)


@pytest.mark.usefixtures("won")
async def test_successor_starts_from_a_very_good_champion_and_publish_refuses_its_secret(run, tmp_path):
    (tmp_path / "model.py").write_text(MODEL)
    await run("owner", "project init next --after 2 --module model.py:build --evaluator evaluator.py --goal 1e-5")
    files = load_artefacts(tmp_path / "next")
    assert (files.parameters, files.spec.metadata.predecessor) == (WINNER, 2)
    assert (files.spec.measure.name, files.spec.measure.goal) == (build_artefacts().spec.measure.name, 1e-5)
    await run("owner", "project close 2 --yes")
    source, token = tmp_path / "next" / "model.py", "hf_" + "x" * 34
    source.write_text(f'HUB = "{token}"\n{MODEL}')
    output = await run("owner", "project publish next --yes", status=1)
    assert "model.py has a Hugging Face token in line 1" in output
    assert token not in output
    source.write_text(MODEL)
    assert re.search(r"read model.py .* and evaluator.py .*project 3", await run("owner", "project publish next --yes"))


async def test_contributor_chooses_the_average_of_a_checkpoint(run, tmp_path):
    checkpoint = {"model": {"weight": torch.tensor([[0.5]])}, "ema": {"shadow_params": [torch.tensor([[0.75]])]}}
    torch.save(checkpoint, tmp_path / "last.pt")

    assert "--part" in await run("ada", "submission submit 2 last.pt", status=1)
    await run("ada", "submission dry-run 2 last.pt --part ema --save entry.safetensors")

    converted = await asyncio.to_thread(open_api(tmp_path, "ada").project(2).convert, tmp_path / "last.pt", part="ema")
    assert converted == (tmp_path / "entry.safetensors").read_bytes()
    assert load(converted)["weight"].item() == 0.75


@pytest.mark.usefixtures("run")
@pytest.mark.slow
@pytest.mark.parametrize("platform", ["win32", "darwin"])
async def test_client_wheel_creates_checks_and_dry_runs_without_a_sandbox(tmp_path, platform, monkeypatch):
    monkeypatch.chdir(tmp_path)
    output = await run_portably(unpack_client(tmp_path / "client"), tmp_path, LAPTOP, platform=platform, has_torch=True)
    assert f"score {build_artefacts().spec.measure.to_score(0.25)}" in output
