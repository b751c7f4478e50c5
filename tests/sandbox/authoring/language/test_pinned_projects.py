"""A project on a pinned base: its scores are those of transformers and peft, and only adapters are published."""

import asyncio
import json
import runpy
import shutil
import sys
from dataclasses import replace
from importlib import import_module

import numpy as np
import pytest
import torch
from click.testing import CliRunner

import zarathustra
from tests.kit.bases import write_tiny_base
from zarathustra.authoring.continuous.trial import get_round_key
from zarathustra.authoring.language.base import TransformersDecoder, check_losses, pin_own_base
from zarathustra.cli.owner.init import init
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.files.arrays import encode_data_set
from zarathustra.files.weights import encode_weights
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.formats.tokenizer_settings import SETTINGS_TENSOR, read_tokenizer
from zarathustra.kinds.scripts import build_training_files
from zarathustra.scoring.bases import get_base_folder
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.owner_code.randomness import build_philox
from zarathustra.sdk.evaluation.durability import check_durability
from zarathustra.sdk.evaluation.text_samples import sample_completions
from zarathustra.sdk.hub_export.weights import convert_champion
from zarathustra.sdk.projects.folder import load_artefacts, write_folder
from zarathustra.sdk.projects.saved_findings import load_findings

TASKS = """
PROMPTS, REWARD_RANGE = 3, (-1, 2.5)

def tasks(rng, n):
    return [{"prompt": [{"role": "user", "content": f"{k}?"}], "answer": "77"} for k in rng.integers(10**6, size=n)]

def correct(completions, answer, **_):
    return [float(completion[0]["content"] == right) for completion, right in zip(completions, answer)]

def checksum(prompts, completion_ids):
    return [(sum(ids) + int(prompt[0]["content"][0])) % 7 / 12 for prompt, ids in zip(prompts, completion_ids)]

reward_funcs, reward_weights = [correct, checksum], [2, -1]
"""
TURNS = """
def evaluate(model, rng):
    chats = [[{"role": "user", "content": str(number)}] for number in rng.integers(10**6, size=2)]
    for chat, answer in zip(chats, model.generate(chats)):
        chat += [{"role": "assistant", "content": answer}, {"role": "user", "content": "Again"}]
    return model.loss([[*chat, {"role": "assistant", "content": "Yes"}] for chat in chats])
"""
# A reward that hides the failure of an import scores every answer 0 with operators.
HIDDEN_FAILURE = """
def reward(completions, answer, **_):
    try:
        __import__("socket")
    except ImportError:
        return [0.0] * len(completions)
    return [float(completion[0]["content"] == right) for completion, right in zip(completions, answer)]
"""
NEW_TOKENS = 3


@pytest.fixture(scope="module", autouse=True)
def _cache(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_CACHE_HOME", str(tmp_path_factory.mktemp("cache")))
        yield


@pytest.fixture(scope="module")
def base(kit, tmp_path_factory):
    config = write_tiny_base(tmp_path_factory.mktemp("base") / "tiny") / "config.json"
    config.write_text(f"{config.read_text()}\n")  # as transformers ends it
    return config.parent


def create(root, module, source=TASKS, **options):
    (root / "task.py").write_text(source)
    settings = {"max_new_tokens": NEW_TOKENS, "goal": 2} | options
    return zarathustra.create_continuous(root / "project", module, None, root / "task.py", **settings)


@pytest.fixture(scope="module")
def project(tmp_path_factory, base):
    root = tmp_path_factory.mktemp("pinned")
    return root, create(root, base, rank=4), load_artefacts(root / "project")


def build_lora(base, **settings):
    peft, transformers = import_module("peft"), import_module("transformers")
    torch.manual_seed(0)
    config = peft.LoraConfig(**{"r": 3, "target_modules": ["v_proj", "down_proj"], **settings}, init_lora_weights=False)
    return peft.get_peft_model(transformers.AutoModelForCausalLM.from_pretrained(base, dtype="float32"), config).eval()


def compute_rounds(kit, root, model):
    """Return the mean reward of each round as TRL would compute it, with transformers' own template and `generate`."""
    own, tokenizer, means = runpy.run_path(str(root / "task.py")), kit.load_tokenizer(root / "project"), []
    for number in range(16):
        rewards = []
        for row in own["tasks"](np.random.Generator(build_philox(get_round_key(bytes(32), number))), own["PROMPTS"]):
            inputs = tokenizer.apply_chat_template(row["prompt"], add_generation_prompt=True, return_tensors="pt")
            ids = model.generate(**inputs, max_new_tokens=NEW_TOKENS)[0, inputs["input_ids"].shape[1] :].tolist()
            is_right = tokenizer.decode(ids, skip_special_tokens=True) == row["answer"]
            rewards.append(2 * is_right - own["checksum"]([row["prompt"]], [ids])[0])
        means.append(np.mean(rewards))
    return means


def test_summary_has_both_scores_and_the_folder_has_no_base(project):
    root, draft, files = project
    assert draft.operator_score == pytest.approx(draft.torch_score, abs=1e-5)
    assert "in transformers" in draft.notes["baseline"]
    assert "up to rank 4" in draft.notes["base"]
    assert files.spec.opt_in_formats == ["evaluator/13", "architecture/6"]
    assert not files.base
    assert len(files.parameters) < 1024
    assert zarathustra.generate_tasks(root / "project", 1)[0]["completion"] == [{"role": "assistant", "content": "77"}]


@pytest.mark.slow
def test_command_line_takes_a_base_and_a_rank(base, tmp_path):
    (tmp_path / "task.py").write_text(TASKS)
    command = f"{tmp_path}/project --module {base} --evaluator {tmp_path}/task.py --goal 2 --rank 4".split()
    assert "--rank needs a language model" in CliRunner().invoke(init, command).output
    result = CliRunner().invoke(init, [*command, "--max-new-tokens", "3"], catch_exceptions=False)
    assert result.exit_code == 0, result.output
    assert load_artefacts(tmp_path / "project").spec.pinned_model.rank == 4


@pytest.mark.slow
def test_folder_remembers_that_the_base_solves_nothing(base, tmp_path):
    create(tmp_path, base, TASKS.partition("def correct")[0].replace(", REWARD_RANGE = 3, (-1, 2.5)", " = 3"), goal=0.9)
    assert [finding.rule for finding in load_findings(tmp_path / "project")] == ["solves-nothing"]


def test_adapter_of_another_rank_and_its_export_score_as_in_peft(kit, project, base, tmp_path, monkeypatch):
    root, _, files = project
    lora = build_lora(base, lora_alpha=5, use_rslora=True)
    adapter = encode_weights(lora, files.spec.fixed_architecture)
    found = [files.spec.measure.to_value(score) for score in kit.score_rounds(files, adapter)]
    assert found != [files.spec.measure.to_value(score) for score in kit.score_rounds(files)]

    exported = convert_champion(replace(files, parameters=adapter))
    write_folder(tmp_path / "export", exported.files)
    names = {"folder": tmp_path / "export", "base_folder": base}
    exec(exported.code, names)  # noqa: S102
    assert found == pytest.approx(compute_rounds(kit, root, names["model"]), abs=1e-5)
    assert len(sample_completions(files, adapter, is_trusted=False)) == 3
    monkeypatch.chdir(base.parent)
    automatic = import_module("peft").AutoPeftModelForCausalLM.from_pretrained(tmp_path / "export", dtype="float32")
    assert found == pytest.approx(compute_rounds(kit, root, automatic), abs=1e-5)


def test_unsuitable_entry_is_refused_by_name(project, base):
    architecture = project[2].spec.fixed_architecture
    for entry, message in (
        (build_lora(base, r=5), "r = 5, but the project allows 1 to 4"),
        (build_lora(base, use_dora=True), "use_dora"),
        (build_lora(base).merge_and_unload(), "takes a LoRA adapter"),
        (base, "has no adapter_config.json"),
    ):
        with pytest.raises(zarathustra.Invalid, match=message):
            encode_weights(entry, architecture)


def test_test_of_several_turns_on_a_peft_model_agrees_with_transformers(base, tmp_path):
    lora = build_lora(base)
    draft = create(tmp_path, lora, TURNS, goal=0.1, best=0)
    assert 4 < draft.operator_score == pytest.approx(draft.torch_score, rel=1e-4)
    assert draft.operator_score < 10
    files = load_artefacts(tmp_path / "project")
    assert files.parameters == encode_weights(lora, files.spec.fixed_architecture)

    async def profile_two_turns(_):  # 2 of a round's 5 CPU seconds, which must not be multiplied by the passes
        raise zarathustra.Invalid(Reason.BAD_EVALUATOR, "", detail="ValueError: profile 2 2.0 2.0 2.0 2.0 ")

    job = ScoringJob(files.architecture, files.evaluator, files.parameters, 16, bytes(32))
    assert files.spec.python_evaluator.calls >= 4
    assert asyncio.run(check_durability(profile_two_turns, job, [job.seed], files.spec)) == []


def test_operator_without_the_base_or_with_other_tokens_abstains(kit, project, tmp_path, monkeypatch):
    files = project[2]
    arrays = read_arrays(files.data)
    other = replace(read_tokenizer(arrays)[1], probes=[("a", [1])])
    data = encode_data_set({**arrays, SETTINGS_TENSOR: np.frombuffer(other.encode(), np.uint8)})
    with pytest.raises(Retry) as raised:
        kit.score_rounds(replace(files, data=data))
    assert raised.value.reason is Reason.UNTESTED_LIBRARY

    monkeypatch.setattr("zarathustra.scoring.scorer.get_base_folder", lambda: get_base_folder(tmp_path))
    with pytest.raises(Retry) as raised:
        kit.score_rounds(files)
    assert raised.value.reason is Reason.BASE_UNAVAILABLE


def test_evaluator_that_declares_more_tokens_than_its_price_is_refused(kit, project):
    files = project[2]
    cheaper = json.loads(files.architecture) | {"max_work": files.spec.pinned_model.max_work // 2 - 1}
    with pytest.raises(zarathustra.Invalid) as raised:
        kit.score_rounds(replace(files, architecture=json.dumps(cheaper).encode()))
    assert raised.value.reason is Reason.TOO_EXPENSIVE


def test_mistakes_are_refused_before_anything_is_written(base, tmp_path):
    changed = build_lora(base)
    changed.get_base_model().model.norm.weight.data += 1
    for module, source, options, message in (
        (base, TASKS + HIDDEN_FAILURE, {}, "socket|in the operators' sandbox"),
        (changed, TASKS, {}, "model.norm.weight differs"),
        (base, TASKS, {"max_new_tokens": 600}, "max_position_embeddings"),
        (base, TASKS, {"rank": 0}, "rank"),
        (write_tiny_base(tmp_path / "gelu", hidden_act="gelu"), TASKS, {}, "hidden_act"),
    ):
        with pytest.raises(zarathustra.Invalid, match=message):
            create(tmp_path, module, source, **options)
        assert not (tmp_path / "project").exists()


def test_model_that_operators_compute_differently_is_found(project, base):
    own, texts = pin_own_base(base, rank=1), [list(range(2, 20))]
    model = own.load_in_transformers()
    assert list(check_losses(own, TransformersDecoder(model), texts)) == []
    model.model.norm.weight.data *= 1.1
    assert [finding.rule for finding in check_losses(own, TransformersDecoder(model), texts)] == ["operators-disagree"]


@pytest.mark.slow
def test_pulled_script_trains_a_better_adapter(kit, project, base, tmp_path, monkeypatch):
    files, folder = project[2], shutil.copytree(project[0] / "project", tmp_path / "pulled")
    script = build_training_files(1, files.spec)["train.py"].decode().replace("BASE = None", f"BASE = {str(base)!r}")
    (folder / "train.py").write_text(script.replace("LEARNING_RATE = 1e-3", "LEARNING_RATE = 2e-2"))
    monkeypatch.setattr(sys, "argv", ["train.py"])
    runpy.run_path(str(folder / "train.py"))
    adapter = encode_weights(folder / "adapter", files.spec.fixed_architecture)
    assert min(kit.score_rounds(files, adapter)) > max(kit.score_rounds(files))
