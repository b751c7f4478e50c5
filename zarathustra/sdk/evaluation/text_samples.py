"""Gets text out of a text project's evaluator, which runs in the sandbox: new tasks, and a model's completions."""

import json
from collections.abc import Sequence
from contextlib import closing, suppress
from typing import Any, Final, NamedTuple

import numpy as np

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.model_file import read_model
from zarathustra.formats.text_tasks import TEXT_TEST
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.owner_code.answers import ModelCallHandler
from zarathustra.scoring.owner_code.local import MESSAGE_CALLS, LocalEvaluator, Model
from zarathustra.sdk.projects.definition import Artefacts

TASKS_IN_ROUND: Final = 256
SHOWN_SAMPLES: Final = 3
MAX_SHOWN_CHARACTERS: Final = 300
# In some published projects, the test has no such method, and the completion is the answer.
WRITE_COMPLETION: Final = f'getattr({TEXT_TEST}, "write_completion", lambda row: row["answer"])'
SEND_TASKS: Final = f"""
def _write_message(model, rng, data):
    rows = [task.row for task in {TEXT_TEST}.draw(rng, %d, _Tokenizer(data))]
    rows = [dict(row, completion={WRITE_COMPLETION}(row)) for row in rows]
    return _json.dumps(rows, default=lambda value: value.tolist())
"""
SEND_COMPLETIONS: Final = f"""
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
        return f"{prompt} → {completion}" + ("" if self.completion == self.answer else f"; the answer is {answer}")


def label_samples(samples: Sequence[TextSample]) -> dict[str, str]:
    return {f"example {number}": str(sample) for number, sample in enumerate(samples, 1)}


def fetch_tasks(evaluator: LocalEvaluator, count: int) -> list[dict[str, Any]]:
    """Return rows of the owner's `tasks`. Raises Invalid if that fails, and Retry if this machine cannot run it."""
    rows: list[dict[str, Any]] = []
    while len(rows) < count:
        source = SEND_TASKS % min(count - len(rows), TASKS_IN_ROUND)
        rows += _parse_rows(evaluator.fetch_message(source, lambda *_: [np.zeros(1)]), ("prompt", "answer"))
    return rows[:count]


def sample_completions(artefacts: Artefacts, parameters: bytes, *, is_trusted: bool) -> tuple[TextSample, ...]:
    """Return a model's completions of a few new prompts, or none if the evaluator fails to give them."""
    architecture = artefacts.spec.fixed_architecture
    evaluator = LocalEvaluator(architecture, artefacts.evaluator, artefacts.data, is_trusted=is_trusted)
    with closing(evaluator), suppress(Invalid, Retry):
        message = evaluator.fetch_message(SEND_COMPLETIONS, _load_model(artefacts, parameters))
        rows = _parse_rows(message, TextSample._fields)[:SHOWN_SAMPLES]
        return tuple(TextSample(*(row[key] for key in TextSample._fields)) for row in rows)
    return ()


def _load_model(artefacts: Artefacts, parameters: bytes) -> Model:
    architecture = artefacts.spec.fixed_architecture
    graph = build_graph(*read_model(architecture, parameters, artefacts.base))
    handler = ModelCallHandler(
        architecture, lambda samples, _: graph.run(samples), samples=SHOWN_SAMPLES * MESSAGE_CALLS
    )
    return handler.call


def _parse_rows(message: bytes, keys: Sequence[str]) -> list[dict[str, Any]]:
    with suppress(ValueError, RecursionError, TypeError, KeyError):
        rows: list[dict[str, Any]] = list(json.loads(message))
        if rows and all(isinstance(row[key], str) for row in rows for key in keys):
            return rows
    raise Invalid(Reason.BAD_EVALUATOR, "the evaluator's tasks are not rows with a prompt and an answer")
