"""A language model's score on text tasks is the one that transformers' `generate` gets."""

import json
import re
import runpy
from copy import deepcopy

import numpy as np
import pytest

import zarathustra
from zarathustra.authoring.continuous.trial import get_round_key
from zarathustra.authoring.language.generation_settings import check_decoding
from zarathustra.authoring.language.sizing import describe_provable_gain
from zarathustra.authoring.language.tokenizer import describe_tokenizer
from zarathustra.authoring.language.verifier import check_reward, fit_answer_format
from zarathustra.converters.modules.configs import compare_with_record, record_configs
from zarathustra.core.types import Seed
from zarathustra.formats.python_evaluator import find_token_budget
from zarathustra.scoring.language.rounds import LanguageTest
from zarathustra.scoring.owner_code.randomness import build_philox
from zarathustra.scoring.practice import OwnerJudge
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


@pytest.fixture(scope="module", params=["exact", "reward", "unproven", pytest.param("passes", marks=pytest.mark.slow)])
def project(request, tmp_path_factory, model, tokenizer):
    root = tmp_path_factory.mktemp("text")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("zarathustra.sdk.evaluation.cliffs.is_small_enough", lambda _: False)  # saves its slow search
        if request.param == "unproven":
            patch.setattr("zarathustra.authoring.language.traced.CausalityProof.is_causal_at_places", lambda *_: False)
        if request.param == "passes":  # a mask that is added to the scores allows no cache
            model = deepcopy(model)
            model.set_attn_implementation("eager")
        draft = create(root, model, tokenizer, TASKS + (REWARD if request.param in ("reward", "passes") else ""))
    files = load_artefacts(root / "project")
    has_cache = find_token_budget(files.evaluator, files.spec.python_evaluator) is not None
    assert has_cache == (request.param == "reward")
    return root, draft


def test_each_round_has_the_score_of_generate(kit, project, model, tokenizer):
    root, _ = project
    files, own, seed = load_artefacts(root / "project"), runpy.run_path(str(root / "task.py")), Seed(bytes(32))
    written = {key: kit.generate(model, tokenizer, f"<user>{key}:", NEW_TOKENS) for key in own["ANSWERS"]}
    assert [written[key] == answer for key, answer in own["ANSWERS"].items()] == [False, True, True, False]

    for number, found in enumerate(kit.score_rounds(files)):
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
    assert PUBLIC_DATA not in (*draft.findings, *load_project(root / "project").findings)


def test_contributor_gets_rows_of_text_and_sees_completions(kit, project, model, tokenizer):
    rows = zarathustra.generate_tasks(project[0] / "project", 300)
    assert len(rows) == 300
    assert {"prompt": "<user>zzz:", "answer": " é!", "completion": " é!", "size": 3} in rows

    files = load_artefacts(project[0] / "project")
    samples = sample_completions(files, files.parameters, is_trusted=False)
    assert len(samples) == 3
    assert all(sample.completion == kit.generate(model, tokenizer, sample.prompt, NEW_TOKENS) for sample in samples)


@pytest.mark.parametrize("project", ["reward"], indirect=True)
def test_pulled_script_measures_the_modules_current_weights_with_the_cache(project):
    folder = project[0] / "project"
    files, module = load_artefacts(folder), zarathustra.load_module(folder)
    judge = OwnerJudge(module, files.evaluator, files.data)
    before = judge.measure()
    judge.compute_loss().backward()
    assert all(weight.grad is not None for weight in module.parameters())
    module.load_state_dict({name: 0 * weight for name, weight in module.state_dict().items()})
    assert judge.measure() > before


def test_export_says_how_to_generate(project):
    exported = convert_champion(load_artefacts(project[0] / "project"))
    assert f"`do_sample=False` and `max_new_tokens={NEW_TOKENS}`" in exported.note
    assert TASKS.strip().encode() in exported.files["evaluator.py"]
    for name in ("tokenizer.json", "tokenizer_config.json"):
        assert exported.files[name] == (project[0] / "project" / name).read_bytes()


@pytest.mark.parametrize(
    ("reward", "message"),
    [
        ("[text == answer[0] or eval(text) == 1 for text in completions]", "executes the model's text"),
        ("[text == answer[0] or eval(compile(ast.parse(text), '', 'exec')) for text in completions]", "executes"),
        ("[0.0 for text in completions]", "gives nothing for your own answers.*a whole completion"),
        ("[None if right == ' 7' else 1.0 for right in answer]", "returned None or NaN for ' 7'"),
        ("[1.0 if text == answer[0] else float('nan') for text in completions]", "returned None or NaN for ''"),
        ("[text == answer[0] or float(text) == 7 for text in completions]", "line 11: .*ValueError.*Return 0"),
        ("[1.0 / _['trainer_state'].max_steps]", "do not read `trainer_state`"),
        ("[1.0 / len(completions) for text in completions]", "another value in a batch"),
        ("[1.0]", "returned 1 values for"),
        ("[2.0 * (text == answer[0]) for text in completions]", "returned 2, which is not from 0 to 1.*REWARD_RANGE"),
        ("[text[0]['content'] for text in completions]", "line 11: .*TypeError.*A completion is a string"),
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
    with pytest.raises(zarathustra.Invalid, match=r"goal of 0\.01 is no better than your module's score.*higher goal"):
        create(tmp_path, model, tokenizer, source, goal=0.01)


@pytest.mark.parametrize(("tag", "column"), [("answer", ""), ("a", ', "completion": f"<a>{ANSWERS[key]}</a>"')])
def test_reward_that_extracts_the_answer_gets_whole_completions(tag, column, tokenizer):
    names, codec = {}, describe_tokenizer(tokenizer, [0])
    extracted = f"re.findall('<{tag}>(.*)</{tag}>', text) == [right] for text, right in zip(completions, answer)"
    reward = f"import re\ndef reward(completions, answer, **_):\n    return [{extracted}]\n"
    exec(TASKS.replace(', "size"', f'{column}, "size"') + reward, names)  # noqa: S102
    rows = names["tasks"](np.random.default_rng(0), 8)
    test = LanguageTest(names, 32)
    test = fit_answer_format(test, test.reward, rows, codec)
    assert check_reward(test, test.reward, rows, codec) == []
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


@pytest.mark.slow
def test_chats_have_one_start_token_and_a_test_can_have_turns_and_losses(kit, tmp_path, model):
    tokenizer = kit.build_tokenizer(starts_texts=True, normalizer="NFC")
    tokenizer.chat_template = "{{ eos_token }}{% for m in messages %}<user>{{ m.content }}{% endfor %}:"
    source = """
def evaluate(model, rng):
    chat = [{"role": "user", "content": "yy"}]
    (answer,) = model.generate([chat])
    return model.loss([{"prompt": f"{rng.integers(100)}{answer}", "completion": " q"}, "<end>Say"])
"""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("zarathustra.sdk.evaluation.cliffs.is_small_enough", lambda _: False)
        draft = create(tmp_path, model, tokenizer, source, goal=0.1, best=0)
    assert draft.operator_score == pytest.approx(draft.torch_score, rel=1e-4)

    files, answer = load_artefacts(tmp_path / "project"), kit.generate(model, tokenizer, "<user>yy:", NEW_TOKENS)
    number = np.random.Generator(build_philox(get_round_key(Seed(bytes(32)), 0))).integers(100)
    losses = (
        kit.compute_loss(model, tokenizer, f"{number}{answer}", " q"),
        kit.compute_loss(model, tokenizer, "", "Say"),
    )
    assert files.spec.measure.to_value(kit.score_rounds(files)[0]) == pytest.approx(np.mean(losses), rel=1e-4)


def test_model_that_could_see_its_answer_is_not_given_it(tokenizer):
    def copy_next_token(ids, places):
        return np.eye(len(tokenizer))[np.take_along_axis(np.roll(ids, -1, 1), places, 1)]

    def tasks(rng, n):
        return [{"prompt": "x=", "answer": str(digit)} for digit in rng.integers(10, size=n)]

    def score(*, is_causal):
        test = LanguageTest({"tasks": tasks}, 2, budget=(8, 2, 40, 5), shape=(4, 2, is_causal), prompts=8)
        return test.evaluate(copy_next_token, np.random.default_rng(0), describe_tokenizer(tokenizer, [0]).to_arrays())

    assert score(is_causal=True).all()
    assert not score(is_causal=False).any()


def test_decoding_is_compared_with_a_default_config(model):
    changed = deepcopy(model)
    changed.generation_config.update(do_sample=True, temperature=0.7, top_p=0.9, repetition_penalty=1.0, min_length=0)
    assert check_decoding(changed.generation_config) == []
    changed.generation_config.update(guidance_scale=2.0, encoder_no_repeat_ngram_size=1, forced_eos_token_id=0)
    (warning,) = check_decoding(changed.generation_config)
    assert all(
        name in warning.message for name in ("guidance_scale", "encoder_no_repeat_ngram_size", "forced_eos_token_id")
    )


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
        ((model, kit.build_tokenizer(normalizer="Lowercase"), TASKS.replace(" q", " Q")), {}, "no model can write"),
        ((model, "gpt2", TASKS), {}, "not a str"),
        ((model, tokenizer, "def tasks(rng, n): return [{'prompt': 'a', 'answer': 1}]"), {}, "has the type int"),
        ((model, tokenizer, "def tasks(rng, n): return [{'prompt': 'a', 'completion': 'b'}]"), {}, "has no 'answer'"),
        ((model, tokenizer, "def tasks(rng, n): return [{'prompt': [{}], 'answer': 'b'}]"), {}, "list of messages"),
        ((model, tokenizer, TASKS + REWARD.replace("reward", "reward_func")), {}, "reward_func takes `completions`"),
        ((model, tokenizer, "def tasks(rng, n): return [{'prompt': 'a', 'answer': ['b']}]"), {}, "has several values"),
        ((model, tokenizer, f"{TASKS}FIXED_PROMPTS = False"), {}, "100% of new prompts are among 4 .*FIXED_PROMPTS"),
        ((model, tokenizer, TASKS), {"rank": 4}, "`rank` needs a model's name"),
        ((model, None, TASKS), {}, "needs its `tokenizer`"),
        ((model, tokenizer, TASKS + TAGGED), {}, r"wants '<answer>…</answer>'.*pass max_new_tokens=\d\d"),
        ((endless, tokenizer, TASKS), {}, "`generate` stops at None"),
        ((model.transformer, tokenizer, TASKS), {}, "needs a causal language model"),
    ):
        with pytest.raises(zarathustra.Invalid, match=message):
            create(tmp_path, *arguments, **options)


def test_more_prompts_prove_a_smaller_gain():
    assert "to 75 %" in describe_provable_gain(9, 32)
    assert "to 55 %" in describe_provable_gain(256, 32)
