"""A language model's score on text tasks is the one that transformers' `generate` gets."""

import asyncio
import json
import random
import re
import runpy
from copy import deepcopy

import numpy as np
import pytest

import zarathustra
from zarathustra.authoring.continuous.trial import get_round_key
from zarathustra.authoring.text.generation_settings import check_decoding
from zarathustra.authoring.text.runtime import _TextTest, _Tokenizer
from zarathustra.authoring.text.sizing import describe_provable_gain
from zarathustra.authoring.text.tokenizer import tabulate
from zarathustra.authoring.text.verifier import fit_reward, validate_reward
from zarathustra.converters.modules.configs import compare_with_record, record_configs
from zarathustra.core.types import Seed
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.owner_code.randomness import build_philox
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.evaluation.text_samples import sample_completions
from zarathustra.sdk.hub_export.weights import convert_champion
from zarathustra.sdk.projects.folder import load_artefacts
from zarathustra.sdk.publishing.folders import PUBLIC_DATA, load_project

# The answers have one to four tokens, so some stop early, and some end at max_new_tokens.
TASKS = """
import numpy as np
PROMPTS, FIXED_PROMPTS = 6, True
ANSWERS = {"x": " 7", "yy": " aaa", "zzz": " é!", "w": " q"}

def tasks(rng, n):
    keys = rng.choice(list(ANSWERS), n)
    return [{"prompt": f"<user>{key}:", "answer": ANSWERS[key], "size": np.int64(len(key))} for key in keys]
"""
REWARD = """
def reward(completions, answer, size, completion_ids, log_metric, log_extra, **_):
    log_metric("length", len(completions[0]))
    log_extra("answer", answer)
    return [(text == right) / length for text, right, length in zip(completions, answer, size)]
"""
TAGGED = """
def reward(completions, answer, **_):
    return [0.1 + 0.9 * (text == f"<answer>{right}</answer>") for text, right in zip(completions, answer)]
"""
NEW_TOKENS = 4


def create(root, model, tokenizer, source, **options):
    (root / "task.py").write_text(source)
    settings = {"tokenizer": tokenizer, "max_new_tokens": NEW_TOKENS, "goal": 0.99} | options
    return zarathustra.create_continuous(root / "project", model, None, root / "task.py", **settings)


@pytest.fixture(scope="module")
def tokenizer(kit):
    return kit.build_tokenizer()


@pytest.fixture(scope="module")
def model(kit, tokenizer):
    """It gets two answers right, fails to stop after one, and does not know the last."""
    answers = {"yy": " aaa", "zzz": " é!", "x": " 77", "w": " r"}
    rows = [{"prompt": f"<user>{key}:", "answer": answer} for key, answer in answers.items()]
    return kit.train(kit.build_model(tokenizer), tokenizer, rows, 60)


@pytest.fixture(scope="module", params=["exact", "reward", "unproven"])
def project(request, tmp_path_factory, model, tokenizer):
    root = tmp_path_factory.mktemp("text")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("zarathustra.sdk.evaluation.cliffs.is_small_enough", lambda _: False)  # saves its slow search
        if request.param == "unproven":
            patch.setattr("zarathustra.authoring.text.creation.CausalityProof.is_causal_at_places", lambda *_: False)
        return root, create(root, model, tokenizer, TASKS + (REWARD if request.param == "reward" else ""))


def test_each_round_has_the_score_of_generate(kit, project, model, tokenizer):
    root, _ = project
    files, own, seed = load_artefacts(root / "project"), runpy.run_path(str(root / "task.py")), Seed(bytes(32))
    written = {key: kit.generate(model, tokenizer, f"<user>{key}:", NEW_TOKENS) for key in own["ANSWERS"]}
    assert [written[key] == answer for key, answer in own["ANSWERS"].items()] == [False, True, True, False]

    async def score():
        async with Scorer() as scorer:
            job = ScoringJob(files.architecture, files.evaluator, files.parameters, 16, seed, files.data, files.base)
            return (await scorer.score(job)).scores

    for number, found in enumerate(asyncio.run(score())):
        rows = own["tasks"](np.random.Generator(build_philox(get_round_key(seed, number))), own["PROMPTS"])
        values = [
            (written[row["prompt"][6:-1]] == row["answer"]) / (row["size"] if "reward" in own else 1) for row in rows
        ]
        assert files.spec.measure.to_value(found) == pytest.approx(np.mean(values), abs=1e-5)


def test_summary_has_the_arithmetic_and_no_false_warning(project):
    root, draft = project
    assert "a round has 6 prompts" in draft.notes["text"]
    assert "nine of ten tests" in draft.notes["provable gain"]
    assert draft.torch_score == pytest.approx(draft.operator_score, abs=1e-5)
    assert PUBLIC_DATA not in (*draft.warnings, *load_project(root / "project").warnings)


def test_contributor_gets_rows_of_text_and_sees_completions(kit, project, model, tokenizer):
    rows = zarathustra.generate_tasks(project[0] / "project", 300)
    assert len(rows) == 300
    assert {"prompt": "<user>zzz:", "answer": " é!", "completion": " é!", "size": 3} in rows

    files = load_artefacts(project[0] / "project")
    samples = sample_completions(files, files.parameters, is_trusted=False)
    assert len(samples) == 3
    assert all(sample.completion == kit.generate(model, tokenizer, sample.prompt, NEW_TOKENS) for sample in samples)


def test_export_says_how_to_generate(project):
    exported = convert_champion(load_artefacts(project[0] / "project"))
    assert f"`do_sample=False` and `max_new_tokens={NEW_TOKENS}`" in exported.note
    assert TASKS.strip().encode() in exported.files["evaluator.py"]
    for name in ("tokenizer.json", "tokenizer_config.json"):
        assert exported.files[name] == (project[0] / "project" / name).read_bytes()


@pytest.mark.parametrize("splits_digits", [False, True])
def test_tokenizer_equals_the_library_on_random_texts(kit, splits_digits):
    tokenizer, choose = kit.build_tokenizer(splits_digits=splits_digits), random.Random(0).choices
    ours, pieces = (
        _Tokenizer(tabulate(tokenizer)),
        ["a", "aaa", " ", "\n", "12", "'s", "é", "猫", "🙂", "\xa0", "²", "<user>"],
    )
    for _ in range(300):
        text = "".join(choose(pieces, k=8))
        assert ours.encode(text) == tokenizer(text)["input_ids"]
        tokens = choose(range(len(tokenizer)), k=6)
        assert ours.decode(tokens) == tokenizer.decode(tokens, skip_special_tokens=True)


@pytest.mark.parametrize(
    ("reward", "message"),
    [
        ("[text == answer[0] or eval(text) == 1 for text in completions]", "executes the model's text"),
        ("[text == answer[0] or eval(compile(ast.parse(text), '', 'exec')) for text in completions]", "executes"),
        ("[0.0 for text in completions]", "gives nothing for your own answers.*a whole completion"),
        ("[None if right == ' 7' else 1.0 for right in answer]", "returned None for ' 7'"),
        ("[1.0 if text == answer[0] else float('nan') for text in completions]", "returned nan for ''"),
        ("[text == answer[0] or float(text) == 7 for text in completions]", "line 11: .*ValueError.*Return 0"),
        ("[1.0 / _['trainer_state'].max_steps]", "do not read `trainer_state`"),
        ("[1.0 / len(completions) for text in completions]", "another value in a batch"),
        ("[1.0]", "returned 1 values for"),
        ("[2.0 * (text == answer[0]) for text in completions]", "returned 2: scale"),
        ("[text[0]['content'] for text in completions]", "line 11: .*TypeError.*each completion is a string"),
        ("[1 / 0]", "task.py, line 11: .*ZeroDivisionError"),
    ],
)
def test_unsuitable_reward_is_refused(tmp_path, model, tokenizer, reward, message):
    source = f"{TASKS}import ast\ndef reward(completions, answer, **_):\n    return {reward}\n"
    with pytest.raises(zarathustra.Invalid, match=message):
        create(tmp_path, model, tokenizer, source)


def test_reward_may_parse_the_text_and_take_only_its_own_keywords(tmp_path, model, tokenizer):
    reward = "[eval('1') * (json.loads(json.dumps(text)) == right) for text, right in zip(completions, answer)]"
    source = (
        f"{TASKS}import json\ndef reward(prompts, completions, completion_ids, answer, size):\n    return {reward}\n"
    )
    with pytest.raises(zarathustra.Invalid, match=r"goal of 0\.01 is no better than your module's score.*higher goal$"):
        create(tmp_path, model, tokenizer, source, goal=0.01)


@pytest.mark.parametrize(("tag", "column"), [("answer", ""), ("a", ', "completion": f"<a>{ANSWERS[key]}</a>"')])
def test_reward_that_extracts_the_answer_gets_whole_completions(tag, column, tokenizer):
    names, ours = {}, _Tokenizer(tabulate(tokenizer))
    extracted = f"re.findall('<{tag}>(.*)</{tag}>', text) == [right] for text, right in zip(completions, answer)"
    reward = f"import re\ndef reward(completions, answer, **_):\n    return [{extracted}]\n"
    exec(TASKS.replace(', "size"', f'{column}, "size"') + reward, names)  # noqa: S102
    rows = names["tasks"](np.random.default_rng(0), 8)
    test = fit_reward(_TextTest(names["tasks"], names["reward"], 0, 0, 0, 0, 32, [0]), rows, ours)
    validate_reward(test, rows, ours)
    assert test.write_completion(rows[0]) == f"<{tag}>{rows[0]['answer']}</{tag}>"


def test_owners_words_and_constants_stay(tmp_path, model, tokenizer):
    source = """
PROMPTS, SAMPLES, DATA = 2, 5, "RAW DATA"
def tasks(rng, n):
    rows = rng.integers(9, size=(n, SAMPLES))
    return [{"prompt": f"{DATA} {''.join(map(str, row))}:", "answer": "7"} for row in rows]
"""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("zarathustra.sdk.evaluation.cliffs.is_small_enough", lambda _: False)
        create(tmp_path, model, tokenizer, source)
    assert all(
        re.fullmatch(r"RAW DATA \d{5}:", row["prompt"]) for row in zarathustra.generate_tasks(tmp_path / "project", 9)
    )


def test_model_that_could_see_its_answer_is_not_given_it(tokenizer):
    def copy_next_token(ids, places):
        return np.eye(len(tokenizer))[np.take_along_axis(np.roll(ids, -1, 1), places, 1)]

    def tasks(rng, n):
        return [{"prompt": "x=", "answer": str(digit)} for digit in rng.integers(10, size=n)]

    test, data = _TextTest(tasks, None, 8, 8, 4, 2, 2, [0]), tabulate(tokenizer)
    assert test._replace(is_causal=True).evaluate(copy_next_token, np.random.default_rng(0), data).all()
    assert not test.evaluate(copy_next_token, np.random.default_rng(0), data).any()


def test_decoding_is_compared_with_a_default_config(model):
    changed = deepcopy(model)
    changed.generation_config.update(do_sample=True, temperature=0.7, top_p=0.9, repetition_penalty=1.0, min_length=0)
    assert check_decoding(changed) == []
    changed.generation_config.update(guidance_scale=2.0, encoder_no_repeat_ngram_size=1, forced_eos_token_id=0)
    (warning,) = check_decoding(changed)
    assert all(name in warning for name in ("guidance_scale", "encoder_no_repeat_ngram_size", "forced_eos_token_id"))


def test_padding_token_of_a_trainer_matters_only_without_generation(model):
    trained = deepcopy(model)
    trained.config.pad_token_id = 1
    owners = json.loads(record_configs(trained))
    trained.config.pad_token_id = 2
    assert compare_with_record(trained, owners) == []
    assert compare_with_record(trained.transformer, owners) == ["pad_token_id=2 instead of 1"]


def test_mistakes_are_named(kit, tmp_path, model, tokenizer):
    endless = kit.build_model(tokenizer)
    endless.generation_config.eos_token_id = None
    for arguments, options, message in (
        ((model, tokenizer, TASKS), {"max_new_tokens": 1}, "pass max_new_tokens=4"),
        ((model, tokenizer, TASKS), {"max_new_tokens": None}, "needs `max_new_tokens`"),
        ((model, kit.build_tokenizer(normalizer="Lowercase"), TASKS), {}, "the tokenizer normalizes text"),
        ((model, "gpt2", TASKS), {}, "not a str"),
        ((model, tokenizer, "def tasks(rng, n): return [{'prompt': 'a', 'answer': 1}]"), {}, "has the type int"),
        ((model, tokenizer, "def tasks(rng, n): return [{'prompt': 'a', 'completion': 'b'}]"), {}, "has no 'answer'"),
        ((model, tokenizer, "def tasks(rng, n): return [{'prompt': [{}], 'answer': 'b'}]"), {}, "of its template"),
        ((model, tokenizer, TASKS + REWARD.replace("reward", "reward_func")), {}, "reward_func takes `completions`"),
        ((model, tokenizer, f"import datetime{TASKS}"), {}, r"to compute with dates.*packages=\[\]"),
        ((model, tokenizer, "def tasks(rng, n): return [{'prompt': 'a', 'answer': ['b']}]"), {}, "has several values"),
        ((model, tokenizer, f"{TASKS}FIXED_PROMPTS = False"), {}, "100% of new prompts are among 4 .*FIXED_PROMPTS"),
        ((model, tokenizer, f"{TASKS}class _Task: ..."), {}, "rename `_Task`"),
        ((model, tokenizer, f"{TASKS}filter = None"), {}, "rename `filter`"),
        (
            (
                model,
                tokenizer,
                f"{TASKS}def tasks(rng, n): return [dict(prompt=str(int('TEXT_TEST' in globals())), answer='')] * n",
            ),
            {},
            "`tasks` of task.py gives other results",
        ),
        ((model, tokenizer, TASKS + TAGGED), {}, r"wants '<answer>…</answer>'.*pass max_new_tokens=\d\d"),
        ((endless, tokenizer, TASKS), {}, "`generate` stops at None"),
        ((model.transformer, tokenizer, TASKS), {}, "needs a causal language model"),
    ):
        with pytest.raises(zarathustra.Invalid, match=message):
            create(tmp_path, *arguments, **options)


def test_more_prompts_prove_a_smaller_gain():
    assert "to 75 %" in describe_provable_gain(9, 32)
    assert "to 55 %" in describe_provable_gain(256, 32)
