"""Answer a question about a sentence, as in "Anna sent Tom red books on Monday. Who got them? Tom."

There are 30 million such tasks. The loss is the cross entropy of the whole answer.
"""

import json
from collections.abc import Callable, Mapping
from typing import Any

import numpy as np
from numpy.typing import NDArray

NAMES = """Anna Tom Mary John Alice Peter Sarah David Emma Paul Laura Mark Lucy James Kate Adam Helen George Maria Henry
Susan Jack Jane Simon"""
VERBS = "sent gave sold lent brought showed handed offered"
COLORS = "red green blue black white yellow brown pink gray purple"
THINGS = """books shoes cups pens bags hats chairs boxes cards toys plates coats keys maps lamps balls
bottles shirts flowers cars"""
DAYS = "Monday Tuesday Wednesday Thursday Friday Saturday Sunday"
QUESTIONS = ("Who had them?", "Who got them?", "Which color?", "What were they?", "When?")
WIDTH, ANSWER = 16, 3  # the most tokens of a whole task, and of its answer
CALLS = 1  # a better model needs no further calls, so the fee need not cover any

Array = NDArray[Any]


def write_task(rng: np.random.Generator) -> tuple[str, str]:
    """Return a prompt and its answer."""
    giver, receiver = rng.choice(NAMES.split(), 2, replace=False)
    verb, color, thing, day = (rng.choice(words.split()) for words in (VERBS, COLORS, THINGS, DAYS))
    number = rng.integers(len(QUESTIONS))
    answer = (giver, receiver, color, thing, day)[number]
    return f" {giver} {verb} {receiver} {color} {thing} on {day}. {QUESTIONS[number]}", f" {answer}."


def generate(rng: np.random.Generator, n: int, data: Mapping[str, Array]) -> tuple[Array, Array, Array]:
    """Return token ids that are padded on the left, their attention mask, and which of the last ones are the answer."""
    vocabulary = json.loads(bytes(data["vocabulary"]))
    ids, mask, is_answer = np.zeros((n, WIDTH), int), np.zeros((n, WIDTH), int), np.zeros((n, ANSWER), bool)
    for row in range(n):
        prompt, answer = ([token for word in text.split() for token in vocabulary[word]] for text in write_task(rng))
        length = len(prompt) + len(answer)
        ids[row, -length:] = prompt + answer
        mask[row, -length:] = 1
        is_answer[row, -len(answer) :] = True
    return ids, mask, is_answer


def evaluate(model: Callable[..., Array], rng: np.random.Generator, data: Mapping[str, Array]) -> Array:
    return model(*generate(rng, 8, data))
