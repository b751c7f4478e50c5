"""Gets text out of a text project's evaluator, which runs in the sandbox: new tasks, and a model's completions."""

import json
from collections.abc import Sequence
from contextlib import closing, suppress
from typing import Any, Final, NamedTuple

import numpy as np

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.model_file import read_model
from zarathustra.formats.python_evaluator import find_token_budget
from zarathustra.formats.text_tasks import LANGUAGE_TEST, TEXT_TEST
from zarathustra.formats.versions import has_tokenizer
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.language.decoders import open_project_decoder
from zarathustra.scoring.owner_code.answers import ModelCallHandler
from zarathustra.scoring.owner_code.decoder_calls import DecoderCallHandler
from zarathustra.scoring.owner_code.local import MESSAGE_CALLS, LocalEvaluator, Model
from zarathustra.sdk.projects.definition import Artefacts

TASKS_IN_ROUND: Final = 256
SHOWN_SAMPLES: Final = 3
MAX_SHOWN_CHARACTERS: Final = 300
SEND_TASKS: Final = f"""
def _write_message(model, rng, data):
    return __import__("json").dumps({LANGUAGE_TEST}.list_rows(rng, %d, data), default=lambda value: value.tolist())
"""
SEND_COMPLETIONS: Final = f"""
def _write_message(model, rng, data):
    return __import__("json").dumps({LANGUAGE_TEST}.list_examples(model, rng, {SHOWN_SAMPLES}, data))
"""
# The same for projects from before `evaluator/13`. In the earliest, the completion is the answer.
WRITE_COMPLETION: Final = f'getattr({TEXT_TEST}, "write_completion", lambda row: row["answer"])'
SEND_EARLIER_TASKS: Final = f"""
def _write_message(model, rng, data):
    rows = [task.row for task in {TEXT_TEST}.draw(rng, %d, _Tokenizer(data))]
    rows = [dict(row, completion={WRITE_COMPLETION}(row)) for row in rows]
    return _json.dumps(rows, default=lambda value: value.tolist())
"""
SEND_EARLIER_COMPLETIONS: Final = f"""
def _write_message(model, rng, data):
    tokenizer = _Tokenizer(data)
    tasks = {TEXT_TEST}.draw(rng, {SHOWN_SAMPLES}, tokenizer)
    pairs = zip(tasks, {TEXT_TEST}._replace(texts_in_call={SHOWN_SAMPLES}).complete(model, tasks))
    texts = [(task.row["prompt"], {WRITE_COMPLETION}(task.row), tokenizer.decode(tokens)) for task, tokens in pairs]
    return _json.dumps([dict(zip(("prompt", "answer", "completion"), row)) for row in texts])
"""


class TextSample(NamedTuple):
    """A prompt, the owner's answer, and what a model writes. All three are untrusted text."""

    prompt: str
    answer: str
    completion: str

    def __str__(self) -> str:
        prompt, answer, completion = (repr(text[-MAX_SHOWN_CHARACTERS:]) for text in self)  # escapes control characters
        is_wrong = self.answer not in (self.completion, "")
        return f"{prompt} -> {completion}" + (f"; the answer is {answer}" if is_wrong else "")


def label_samples(samples: Sequence[TextSample]) -> dict[str, str]:
    return {f"example {number}": str(sample) for number, sample in enumerate(samples, 1)}


def fetch_tasks(evaluator: LocalEvaluator, source: bytes, count: int) -> list[dict[str, Any]]:
    """Return rows of the owner's `tasks`. Raises Invalid if that fails, and Retry if this machine cannot run it."""
    rows: list[dict[str, Any]] = []
    while len(rows) < count:
        sender = (SEND_TASKS if has_tokenizer(source) else SEND_EARLIER_TASKS) % min(count - len(rows), TASKS_IN_ROUND)
        rows += _parse_rows(evaluator.fetch_message(sender, lambda *_: [np.zeros(1)]), ())
    return rows[:count]


def sample_completions(artefacts: Artefacts, parameters: bytes, *, is_trusted: bool) -> tuple[TextSample, ...]:
    """Return a model's completions of a few new prompts, or none if the evaluator fails to give them."""
    architecture = artefacts.spec.fixed_architecture
    evaluator = LocalEvaluator(architecture, artefacts.evaluator, artefacts.data, is_trusted=is_trusted)
    with closing(evaluator), suppress(Invalid, Retry):
        sender = SEND_COMPLETIONS if has_tokenizer(artefacts.evaluator) else SEND_EARLIER_COMPLETIONS
        message = evaluator.fetch_message(sender, _load_model(artefacts, parameters))
        rows = _parse_rows(message, TextSample._fields)[:SHOWN_SAMPLES]
        return tuple(TextSample(*(row[key] for key in TextSample._fields)) for row in rows)
    return ()


def _load_model(artefacts: Artefacts, parameters: bytes) -> Model:
    architecture = artefacts.spec.fixed_architecture
    if budget := find_token_budget(artefacts.evaluator, artefacts.spec.python_evaluator):
        decoder = open_project_decoder(architecture, parameters, artefacts.base, max_length=budget.length)
        budget = budget._replace(batch=SHOWN_SAMPLES)
        return DecoderCallHandler(decoder, decoder.vocabulary, budget, rounds=SHOWN_SAMPLES).call
    graph = build_graph(*read_model(architecture, parameters, artefacts.base))
    handler = ModelCallHandler(
        architecture, lambda samples, _: graph.run(samples), samples=SHOWN_SAMPLES * MESSAGE_CALLS
    )
    return handler.call


def _parse_rows(message: bytes, keys: Sequence[str]) -> list[dict[str, Any]]:
    with suppress(ValueError, RecursionError, TypeError, KeyError):
        rows: list[dict[str, Any]] = list(json.loads(message))
        if rows and all(isinstance(row, dict) and all(isinstance(row[key], str) for key in keys) for row in rows):
            return rows
    raise Invalid(Reason.BAD_EVALUATOR, "the evaluator's tasks are not rows of text")
