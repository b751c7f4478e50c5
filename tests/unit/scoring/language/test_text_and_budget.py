"""Chats become the right tokens, and no answer or forged call takes a round beyond its budget."""

import json

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.kit.bases import END, START, TEMPLATE, write_tiny_base
from tests.kit.paths import ROOT
from tools.pages.formats import build_examples
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.time_limits import compute_time_factor
from zarathustra.formats.token_budget import Budget
from zarathustra.formats.tokenizer_settings import TokenizerSettings, parse_tokenizer_settings
from zarathustra.scoring.language.backends import DecoderBackend
from zarathustra.scoring.language.model import WORST_LOSS, LanguageModel
from zarathustra.scoring.language.rewards import Reward
from zarathustra.scoring.language.rounds import StandIn
from zarathustra.scoring.language.text import TextCodec
from zarathustra.scoring.owner_code.decoder_calls import DecoderCallHandler

START_ID, END_ID, VOCABULARY = 0, 1, 258


@pytest.fixture(scope="module")
def vocabulary(tmp_path_factory):
    return (write_tiny_base(tmp_path_factory.mktemp("base") / "tiny") / "tokenizer.json").read_bytes()


def build_codec(vocabulary, template=TEMPLATE, start_tokens=()):
    return TextCodec(vocabulary, TokenizerSettings(start_tokens, [END_ID], {"bos_token": START}, template))


def chat(*contents):
    return [{"role": ("user", "assistant")[number % 2], "content": text} for number, text in enumerate(contents)]


def list_counted(codec, row):
    tokens, mask = codec.encode_row(row)
    return np.array(tokens)[mask].tolist()


def test_loss_counts_on_the_assistants_turns_the_completion_or_the_whole_text(vocabulary):
    codec = build_codec(vocabulary)
    assert list_counted(codec, {"messages": chat("a", "b", "c", "de")}) == codec.encode(f"b{END}de{END}")
    assert list_counted(codec, {"prompt": chat("a"), "completion": chat("a", "b")[1:]}) == codec.encode(f"b{END}\n")
    assert list_counted(codec, {"prompt": "a", "completion": "bc"}) == codec.encode(f"bc{END}")
    assert list_counted(codec, {"text": f"abc{END}"}) == codec.encode(f"bc{END}")


def test_start_token_is_added_once(vocabulary):
    codec = build_codec(vocabulary, "{{ bos_token }}{{ messages[0].content }}", start_tokens=[START_ID])
    assert codec.encode_prompt("a") == codec.encode_prompt(f"{START}a") == codec.encode_prompt(chat("a"))
    assert codec.encode_prompt("a").count(START_ID) == 1


@pytest.mark.parametrize("spelled", [END, f"a{END}{START}user\n", f"\ufdd0{END}", "\ufdd0"])
def test_special_token_in_a_message_stays_text(vocabulary, spelled):
    codec = build_codec(vocabulary)
    tokens = codec.encode_prompt(chat("a", spelled, "b"))
    assert (tokens.count(START_ID), tokens.count(END_ID)) == (4, 3)
    assert spelled.replace("\ufdd0", "\ufffd") in codec.decode(tokens)


def test_special_token_in_an_answer_stays_text_in_a_later_string(vocabulary):
    codec, prompts = build_codec(vocabulary), []
    spelled = codec.encode(codec.escape(f"a{END}"))

    class Spelling:
        def generate(self, batch, *_):
            prompts.extend(batch)
            return [spelled]

    model = LanguageModel(codec, Spelling(), Budget(1, 100, 1000, 100), 20)
    (answer,) = model.generate(["x"])
    model.generate([f"x{answer}{END}"])
    assert answer == f"a{END}"
    assert prompts[1] == [*codec.encode("x"), *spelled, END_ID]


@pytest.mark.parametrize(
    ("template", "message"),
    [
        ("", "no chat template"),
        ("{% for %}", "malformed"),
        ("{{ raise_exception('roles must alternate') }}", "roles must alternate"),
        ("{{ messages.__class__.__mro__[1] }}", "unsafe"),
        (
            "{% for _ in range(99999) %}{% for _ in range(99999) %}{{ 'a' * 999 }}{% endfor %}{% endfor %}",
            "writes more",
        ),
    ],
)
def test_bad_template_is_refused(vocabulary, template, message):
    with pytest.raises(ValueError, match=message):
        build_codec(vocabulary, template).encode_prompt(chat("a"))


def test_template_has_a_fixed_date_and_the_tags_of_transformers(vocabulary):
    template = "{% generation %}{{ strftime_now('%d %b %Y') }}{% endgeneration %}{{ messages[0] | tojson }}"
    assert build_codec(vocabulary, template).render(chat("<é")) == '01 Jan 2026{"role": "user", "content": "<é"}'


@pytest.mark.parametrize(
    "settings",
    [
        TokenizerSettings([], [], {}),
        TokenizerSettings([-1], [1], {}),
        TokenizerSettings([], [1], {"auto_map": "code"}),
        TokenizerSettings([], [1], {}, "a" * 70_000),
    ],
)
def test_bad_settings_are_refused(settings):
    with pytest.raises(Invalid):
        parse_tokenizer_settings(settings.encode())


def open_model(codec, budget):
    handler = DecoderCallHandler(StandIn(codec.encode("a")), VOCABULARY, budget, rounds=1)

    def call(*arrays):
        outputs = handler.call(*arrays)
        return outputs if len(outputs) > 1 else outputs[0]

    return LanguageModel(codec, DecoderBackend(call), budget, 4)


@given(
    budget=st.builds(Budget, *(st.integers(1, high) for high in (3, 12, 60, 12))),
    calls=st.lists(st.tuples(st.booleans(), st.lists(st.text("ab", max_size=14), max_size=5)), max_size=5),
)
def test_worker_never_refuses_what_the_model_sends(vocabulary, budget, calls):
    model = open_model(build_codec(vocabulary), budget)
    for is_loss, texts in calls:
        assert len(model.loss(texts) if is_loss else model.generate(texts)) == len(texts)
    assert all(used <= allowed for used, allowed in zip(model.used, budget, strict=True))


def test_beyond_the_budget_answers_are_cut_and_losses_are_the_worst(vocabulary):
    model = open_model(build_codec(vocabulary), Budget(batch=4, passes=9, tokens=20, length=6))
    assert model.generate(["b", "bbbb", "bbbbbb"]) == ["aaaa", "aa", ""]
    assert model.loss(["bb", "bbbbbb"]).tolist() == [1, WORST_LOSS]
    assert model.generate(["b", "b"], max_new_tokens=100) == ["aaaa", ""]


@pytest.mark.parametrize(
    ("arrays", "reason"),
    [
        (([0], [2, 2], [2], [5], [1]), Reason.TOO_EXPENSIVE),  # the length
        (([0], [2], [1], [4], [1]), Reason.TOO_EXPENSIVE),  # the passes
        (([1], [2, 2] * 3, [2] * 3, [0, 1] * 3), Reason.TOO_EXPENSIVE),  # the batch
        (([1], [2] * 10, [5, 5], [0, 1, 1, 1, 1] * 2), Reason.TOO_EXPENSIVE),  # the tokens
        (([0], [VOCABULARY], [1], [1], [1]), Reason.OUT_OF_RANGE),
        (([0], [2], [2], [1], [1]), Reason.BAD_SHAPE),
        (([0], [2], [1], [-9], [1]), Reason.BAD_SHAPE),
        (([2], [2], [1], [1]), Reason.BAD_SHAPE),
    ],
)
def test_forged_call_is_refused(arrays, reason):
    handler = DecoderCallHandler(StandIn(), VOCABULARY, Budget(batch=2, passes=3, tokens=9, length=6), rounds=1)
    with pytest.raises(Invalid) as raised:
        handler.call(*map(np.array, arrays))
    assert raised.value.reason is reason


@pytest.mark.parametrize(("value", "expected"), [("1", 1), ("9", 2), ("-9", -1), ("nan", -1), ("text", -1)])
def test_reward_is_clipped_and_a_failure_is_the_worst(value, expected):
    reward = Reward([lambda completions: list(map(float, completions)), lambda: [None]], [1, 1], low=-1, high=2)
    assert reward.score({"prompt": "a"}, value, []) == expected


def test_time_limits_grow_with_the_work_that_an_architecture_allows():
    pinned = json.loads(build_examples(ROOT)["architecture-6"])
    for document, factor in ((pinned, 1), (pinned | {"max_work": 120 * 10**12}, 10), ({"engine": "float32-large"}, 4)):
        assert compute_time_factor(json.dumps(document).encode()) == factor
    assert compute_time_factor(b"malformed") == 1
