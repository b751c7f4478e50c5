"""Whoever pulls or exports a text project gets the owner's tokenizer, with the owner's end token.

On a pinned base, they also get a script and a brief for adapters, and can dry-run a peft folder.
"""

from contextlib import nullcontext
from dataclasses import replace
from importlib import import_module

import numpy as np
import pytest

from tests.kit.bases import write_tiny_base
from tests.kit.chain.accounts import open_account
from tests.kit.chain.market import ACCOUNTS, OWNER, Verdict
from tests.kit.publishing import publish_project
from tools import models
from zarathustra import create_continuous, load_module, load_predictor
from zarathustra.authoring.continuous.drafts import ContinuousOptions
from zarathustra.authoring.continuous.successor_baseline import _PairedTest
from zarathustra.authoring.language.creation import TextTask, create_language_project
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import SCORED
from zarathustra.formats.versions import OPT_IN_FORMATS
from zarathustra.sdk.evaluation.dry_runs import try_model
from zarathustra.sdk.hub_export.folder import fetch_hub_files
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.sdk.submissions.converting import convert_model
from zarathustra.sdk.training.starter_kit import pull_project

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

TASKS = """
PROMPTS = 8

def tasks(rng, n):
    return [{"prompt": f"{number}:", "answer": str(number % 10)} for number in rng.integers(10**4, 10**5, size=n)]
"""
REWARD = """
def reward(completions, answer, **_):
    return [1.0 if text == right else min(len(set(text)), 20) / 40 for text, right in zip(completions, answer)]
"""


def open_owner(market, **settings):
    owner = open_account(market, ACCOUNTS[OWNER])
    network = replace(owner.reader.network, formats=OPT_IN_FORMATS, **settings)
    return replace(owner, reader=replace(owner.reader, network=network))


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
    local, owner = load_project(own), open_owner(market)
    project_id = await publish_project(owner, local.artefacts, replace(local.terms, rounds=32))
    await market.certify(Verdict(champion_score=-3 * 10**6, challenger_score=-3 * 10**6))

    await pull_project(owner.reader, project_id, pulled)
    exported, _ = await fetch_hub_files(owner.reader, project_id)
    written = kit.load_tokenizer(pulled)
    assert written.eos_token_id == tokenizer.eos_token_id == 1
    assert written("Say 1212")["input_ids"] == tokenizer("Say 1212")["input_ids"]
    assert all(exported[name] == (pulled / name).read_bytes() for name in ("tokenizer.json", "tokenizer_config.json"))


@pytest.mark.slow
async def test_traced_model_with_a_cache_is_published_tried_and_continued(market, tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(models.install_packages())
    monkeypatch.setattr("zarathustra.sdk.evaluation.dry_runs.MAX_DRAWINGS", 1)
    kit, owner = import_module("tests.kit.language_models"), open_owner(market)
    tokenizer = kit.build_tokenizer()
    model, task = kit.build_model(tokenizer), TextTask(tmp_path / "task.py", tokenizer, max_new_tokens=20)
    task.path.write_text(TASKS + REWARD)

    async def create(name, **options):
        settings, reader = ContinuousOptions(goal=0.99, **options), owner.reader
        return await create_language_project(
            tmp_path / name, model, task, settings, reader.network, lambda _: nullcontext(reader)
        )

    assert "key-value cache" in (await create("first")).notes["cache"]
    local = load_project(tmp_path / "first")
    project_id = await publish_project(owner, local.artefacts, local.terms)
    await market.certify(Verdict(champion_score=-3 * 10**6, challenger_score=-3 * 10**6))
    trial = await try_model(owner.reader, project_id, local.artefacts.parameters)
    assert trial.outcome in SCORED
    assert len(trial.examples) == 3

    compared, score = [], _PairedTest.score
    monkeypatch.setattr(_PairedTest, "score", lambda *arguments: compared.append(score(*arguments)) or compared[-1])
    assert "key-value cache" in (await create("second", after=project_id)).notes["cache"]
    assert np.isfinite(compared[0]).all()
    assert np.ptp(compared[0]) > 0


@pytest.mark.slow
async def test_contributor_pulls_a_pinned_project_and_dry_runs_a_peft_folder(market, tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(models.install_packages())
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr("zarathustra.sdk.evaluation.dry_runs.MAX_DRAWINGS", 1)
    base, own, pulled = write_tiny_base(tmp_path / "tiny"), tmp_path / "own", tmp_path / "pulled"
    (tmp_path / "task.py").write_text(TASKS)
    create_continuous(own, base, None, tmp_path / "task.py", max_new_tokens=2, goal=0.9, rank=2)
    local = load_project(own)
    with pytest.raises(Invalid, match="tiny@"):
        await publish_project(open_owner(market), local.artefacts, local.terms)
    owner = open_owner(market, bases=(local.spec.pinned_base.name,))
    project_id = await publish_project(owner, local.artefacts, local.terms)
    await market.certify(Verdict(champion_score=-3 * 10**6, challenger_score=-3 * 10**6))

    await pull_project(owner.reader, project_id, pulled)
    brief = (pulled / "brief.md").read_text()
    assert all(text in brief for text in ("up to rank 2", "transformers peft trl", f"project-{project_id}/adapter"))
    assert "trl.SFTTrainer" in (pulled / "train.py").read_text()
    with pytest.raises(Invalid, match="LoRA adapter"):
        load_predictor(pulled)

    load_module(pulled, base=base).save_pretrained(pulled / "adapter")
    adapter, _ = await convert_model(owner.reader, project_id, pulled / "adapter")
    trial = await try_model(owner.reader, project_id, adapter)
    assert trial.outcome in SCORED
    assert trial.challenger_score == trial.champion_score  # a new adapter changes nothing
    assert len(trial.examples) == 3
    exported, _ = await fetch_hub_files(owner.reader, project_id)
    assert local.spec.pinned_base.name in exported["README.md"].decode()
    assert {"adapter_config.json", "adapter_model.safetensors", "tokenizer.json"} <= exported.keys()
