"""A competition on chats: its loss is that of transformers, on the operators' sandbox and on a client alike."""

import json
import runpy
import shutil
from importlib import import_module

import numpy as np
import pyarrow as pa
import pytest
import torch
from pyarrow import parquet

import zarathustra
from tests.kit.bases import write_tiny_base
from tests.kit.chats import build_chats, write_lines
from zarathustra.authoring.language.base import TransformersDecoder
from zarathustra.cli.contributor.dry_run import describe_trial
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.outcomes import Outcome
from zarathustra.core.promotion import mean_score
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Seed
from zarathustra.files.arrays import decode_arrays
from zarathustra.files.lora import encode_adapter
from zarathustra.formats.language_model import MASK, TOKENS
from zarathustra.relaying.workload import Workload
from zarathustra.scoring.bases import BaseFolder
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.evaluation.dry_runs import ScoredOn, Trial
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.projects.folder import load_artefacts, locate_test_set

pytestmark = pytest.mark.usefixtures("kit")

TRAINING = [row | {"customer": "private"} for row in build_chats(64)]
HIDDEN = build_chats(103, start=61)  # the first three are training rows too


@pytest.fixture(scope="module")
def base(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_CACHE_HOME", str(tmp_path_factory.mktemp("cache")))
        yield write_tiny_base(tmp_path_factory.mktemp("base") / "tiny")


def create(folder, base, data=TRAINING, test=HIDDEN, **options):
    options = {"deadline": "14d", "invited": True, "rank": 4} | options
    return zarathustra.create_module_competition(folder, data, module=base, test=test, **options)


@pytest.fixture(scope="module")
def created(kit, base, tmp_path_factory):
    folder = tmp_path_factory.mktemp("created")
    parquet.write_table(pa.Table.from_pylist(HIDDEN), folder / "hidden.parquet")
    data = write_lines(folder / "train.jsonl", TRAINING)
    return folder / "support", create(folder / "support", str(base), data, folder / "hidden.parquet")


def add_adapter(base, rank):
    peft, transformers = import_module("peft"), import_module("transformers")
    torch.manual_seed(0)
    config = peft.LoraConfig(r=rank, target_modules=["q_proj", "down_proj"], init_lora_weights="gaussian")
    model = peft.get_peft_model(transformers.AutoModelForCausalLM.from_pretrained(base, dtype="float32"), config)
    for name, weight in model.named_parameters():
        if "lora_B" in name:
            torch.nn.init.normal_(weight, std=0.1)
    return model.eval()


def test_hidden_chats_are_new_and_count_only_the_assistants_turns(created, base):
    folder, draft = created
    tokenizer = import_module("transformers").AutoTokenizer.from_pretrained(base)
    hidden = decode_arrays(draft.test_set)
    answers = {tokenizer.decode(row[mask == 1]) for row, mask in zip(hidden[TOKENS], hidden[MASK], strict=True)}
    assert answers == {"It ships today.<|im_end|>", "It ships today.<|im_end|>Bye!<|im_end|>"}
    assert draft.measure.test_rows == 100
    assert draft.warnings[0].startswith("3 test chats repeat")
    assert [finding.rule for finding in draft.findings] == ["duplicate-rows", "useless-baseline"]  # it is random

    published = [json.loads(line) for line in (folder / "train.jsonl").read_text().splitlines()]
    assert len(published) == 32  # the others are for dry runs
    assert all(row in build_chats(64) for row in published)


async def test_any_rank_has_the_same_score_in_the_sandbox_on_a_client_and_in_peft(created, base):
    folder, draft = created
    artefacts, model = load_artefacts(folder), add_adapter(base, rank=3)
    adapter, hidden = encode_adapter(model, artefacts.spec.pinned_model), decode_arrays(draft.test_set)
    job = ScoringJob(artefacts.architecture, artefacts.evaluator, adapter, 32, Seed(bytes(32)), draft.test_set)
    async with Scorer() as scorer:
        run = await scorer.score(job)
    (on_client,) = await score_test_set(artefacts, locate_test_set(folder).read_bytes(), [adapter])

    ids = torch.tensor(hidden[TOKENS].astype(np.int64))
    in_peft = model(input_ids=ids, labels=ids.masked_fill(torch.tensor(hidden[MASK] == 0), -100)).loss.item()
    assert mean_score(run.scores) == on_client.challenger_score != on_client.champion_score
    assert draft.measure.to_value(on_client.challenger_score) == pytest.approx(in_peft, rel=1e-5)

    async with Scorer(bases=BaseFolder(folder / "none")) as scorer:
        with pytest.raises(Retry) as caught:
            await scorer.score(job)
    assert caught.value.reason is Reason.BASE_UNAVAILABLE


def test_relayer_quotes_by_the_tokens_and_needs_the_base(created):
    spec = load_artefacts(created[0]).spec
    assert Workload.of(spec) == Workload("float32", spec.pinned_model.max_work, base_model=spec.pinned_base.name)


def test_check_and_dry_runs_name_the_validation_chats(created):
    folder, draft = created
    assert "on validation chats" in " ".join(str(zarathustra.check_project(folder)).split())
    scored_on = ScoredOn(load_artefacts(folder).spec.public_rows_name)
    rows = describe_trial(Trial(Outcome.NONE, None, 0, 0, 0, 0, 0, 32, None, 0, scored_on, draft.measure))
    assert rows["scored on"].startswith("validation chats")
    assert "not in train.jsonl" in rows["verdict"]


def test_peft_model_is_the_baseline(created, base, tmp_path):
    model = add_adapter(base, rank=2)
    rows = import_module("datasets").Dataset.from_list(TRAINING)
    draft = create(tmp_path / "next", model, rows)
    assert draft.artefacts.parameters == encode_adapter(model, draft.artefacts.spec.pinned_model)
    assert draft.estimates[0].score != created[1].estimates[0].score


def test_difference_from_transformers_is_refused(base, tmp_path, monkeypatch):
    losses = TransformersDecoder.losses
    monkeypatch.setattr(TransformersDecoder, "losses", lambda *arguments: [1.01 * x for x in losses(*arguments)])
    with pytest.raises(Invalid, match="would not reproduce"):
        create(tmp_path / "support", base)
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        ({"data": "train.csv"}, "`data` must hold chats"),
        ({"test": "absent.jsonl"}, "absent.jsonl does not exist"),
        ({"metric": "accuracy"}, "leave out `metric`"),
        ({"invited": False, "data": build_chats(200, start=1000)}, "has 103 chats, and this competition needs 500"),
        ({"test": [*HIDDEN[:2], {"question": "?"}]}, "row 3 of `test`: a row needs `messages`.*it has question"),
        ({"test": [{"text": "x" * 600}, *HIDDEN]}, "row 1 of `test` has 601 tokens, and operators take 512"),
        ({"test": [{"messages": [{"role": "user", "content": "Hi"}]}]}, "no answer of the assistant"),
    ],
)
def test_bad_arguments_are_refused_by_name(base, tmp_path, options, problem):
    with pytest.raises(Invalid, match=problem):
        create(tmp_path / "support", base, **options)


def test_bad_line_of_a_file_is_named(base, tmp_path):
    (tmp_path / "hidden.jsonl").write_text('{"text": "Hello"}\n\n{"text": \n')
    with pytest.raises(Invalid, match=r"hidden\.jsonl: line 3 is not valid JSON"):
        create(tmp_path / "support", base, test=tmp_path / "hidden.jsonl")


async def test_script_trains_an_adapter_with_a_lower_loss(created, base, tmp_path):
    folder = shutil.copytree(created[0], tmp_path / "entry")
    script = folder / "train.py"
    script.write_text(script.read_text().replace("BASE = None", f"BASE = {str(base)!r}"))
    runpy.run_path(str(script))
    artefacts = load_artefacts(folder)
    adapter = encode_adapter(folder / "adapter", artefacts.spec.pinned_model)
    (scores,) = await score_test_set(artefacts, created[1].test_set, [adapter])
    assert scores.gain_lower_bound > 0
