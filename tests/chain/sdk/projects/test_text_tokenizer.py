"""Whoever pulls or exports a text project gets the owner's tokenizer, with the owner's end token."""

from dataclasses import replace
from importlib import import_module

import pytest

from tests.kit.chain.accounts import open_account
from tests.kit.chain.market import ACCOUNTS, OWNER, Verdict
from tests.kit.publishing import publish_project
from tools import models
from zarathustra import create_continuous
from zarathustra.sdk.hub_export.folder import fetch_hub_files
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.sdk.training.starter_kit import pull_project

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

TASKS = """
PROMPTS = 8

def tasks(rng, n):
    return [{"prompt": f"{number}:", "answer": str(number % 10)} for number in rng.integers(10**4, 10**5, size=n)]
"""


@pytest.mark.slow
async def test_pull_and_export_write_the_owners_tokenizer(market, tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(models.install_packages())
    monkeypatch.setattr("zarathustra.sdk.evaluation.cliffs.is_small_enough", lambda _: False)  # saves its slow search
    kit, own, pulled = import_module("tests.kit.language_models"), tmp_path / "own", tmp_path / "pulled"
    tokenizer = kit.build_tokenizer()
    model = kit.build_model(tokenizer)
    tokenizer.eos_token = "<user>"
    model.generation_config.eos_token_id = tokenizer.eos_token_id
    (tmp_path / "task.py").write_text(TASKS)
    create_continuous(own, model, None, tmp_path / "task.py", tokenizer=tokenizer, max_new_tokens=2, goal=0.9)
    local, owner = load_project(own), open_account(market, ACCOUNTS[OWNER])
    project_id = await publish_project(owner, local.artefacts, replace(local.terms, rounds=32))
    await market.certify(Verdict(champion_score=-3 * 10**6, challenger_score=-3 * 10**6))

    await pull_project(owner.reader, project_id, pulled)
    exported, _ = await fetch_hub_files(owner.reader, project_id)
    written = kit.load_tokenizer(pulled)
    assert written.eos_token_id == tokenizer.eos_token_id == 1
    assert written("Say 1212")["input_ids"] == tokenizer("Say 1212")["input_ids"]
    assert all(exported[name] == (pulled / name).read_bytes() for name in ("tokenizer.json", "tokenizer_config.json"))
