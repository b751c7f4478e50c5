"""Appends a language model's test to the owner's file, and describes it."""

from dataclasses import fields, replace
from typing import Any, Final

from zarathustra.authoring.continuous.drafts import ContinuousOptions
from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.language.sizing import describe_provable_gain
from zarathustra.authoring.language.trial_run import TrialRun
from zarathustra.files.arrays import encode_data_set
from zarathustra.formats.evaluators.evaluator import MIN_DEALT_SAMPLES
from zarathustra.formats.python_imports import LANGUAGE_MODULE
from zarathustra.formats.text_tasks import LANGUAGE_TEST
from zarathustra.formats.token_budget import Budget
from zarathustra.scoring.language.rounds import LanguageTest

TORCH_ROUNDS: Final = 4  # which operators must reproduce; the terms rest on all of their own rounds
ENDING: Final = f"""


# --- Added by Zarathustra: the model gets `generate` and `loss`, within a round's budget of tokens. ---
_LanguageTest = __import__("{LANGUAGE_MODULE}", fromlist=["LanguageTest"]).LanguageTest
{LANGUAGE_TEST} = _LanguageTest(globals().copy(), {{settings}})


def evaluate(model, rng, data):
    return {LANGUAGE_TEST}.evaluate(model, rng, data)
"""
TRAINING_DATA: Final = f"""

def generate(rng, n, data):
    return {LANGUAGE_TEST}.generate(rng, n, data)
"""


def write_test(run: TrialRun, test: LanguageTest) -> OwnFile:
    """Return the owner's file followed by the test, with the tokenizer as its data."""
    values = {field.name: getattr(test, field.name) for field in fields(test) if field.name != "names"}
    settings = ", ".join(f"{name}={_to_literal(value)!r}" for name, value in values.items())
    source = run.file.source.rstrip() + ENDING.format(settings=settings)
    if test.shape and not test.has_own_evaluate:
        source += TRAINING_DATA
    budget = get_declared_budget(test)
    return replace(
        run.file,
        source=source,
        data=encode_data_set(run.codec.to_arrays()),
        settings={"CALLS": budget.passes, "SAMPLES": budget.batch},
        has_tokenizer=True,
    )


def get_declared_budget(test: LanguageTest) -> Budget:
    """Return the budget that operators read and price. Their format has a minimum for the texts in a call."""
    budget = Budget(*test.budget)
    return budget._replace(batch=max(budget.batch, MIN_DEALT_SAMPLES))


def adapt_options(options: ContinuousOptions, run: TrialRun) -> ContinuousOptions:
    """Return the options with the metric of a test of tasks, and with what every language model's project has."""
    test = run.test
    options = replace(options, findings=run.findings, torch_rounds=TORCH_ROUNDS, packages=options.packages or ())
    if test.has_own_evaluate:
        return options
    return replace(
        options,
        metric=options.metric or ("accuracy" if test.is_exact else "score"),
        higher_is_better=True,
        best=test.reward_range[1] if options.best is None else options.best,
        sample_name="prompts (PROMPTS in your file)",
    )


def describe_test(test: LanguageTest, rounds: int) -> dict[str, str]:
    """Return the summary's rows on the size of the test."""
    budget = Budget(*test.budget)
    if test.has_own_evaluate:
        limits = f"a round has up to {budget.tokens:,} tokens, in texts of up to {budget.length:,}"
        advice = "Answers beyond that are cut; ROUND_TOKENS and TEXT_TOKENS in your file allow more"
        return {"text": f"{limits}. {advice}", **_describe_cache(test)}
    low, high = test.reward_range
    scored = f"the mean reward, {low:g} to {high:g}, of answers of up to {test.max_new_tokens} tokens"
    if test.is_exact:
        scored = "the share that greedy generation answers exactly"
    prompts = "1 prompt" if test.prompts == 1 else f"{test.prompts:,} prompts"
    notes = {
        "text": f"a round has {prompts}, in texts of up to {budget.length} tokens",
        "score": scored,
        "provable gain": f"{describe_provable_gain(test.prompts, rounds)}. More PROMPTS prove smaller gains",
        "training": "contributors get your tokenizer, and rows of text",
        **_describe_cache(test),
    }
    if test.is_exact and test.graph and not test.graph.is_causal:
        notes["passes"] = "one for each token of an answer, because other weights might let a token see later ones"
    if test.answer_format != "{}":
        notes["completions"] = f"`reward` wants {test.answer_format.format('…')!r}, so contributors train on that"
    return notes


def _describe_cache(test: LanguageTest) -> dict[str, str]:
    if test.has_cache:
        return {"cache": "operators generate with a key-value cache"}
    if test.graph is None or test.is_exact:
        return {}
    causes = "eager attention, prompt tuning or a short sliding window"
    return {"cache": f"none, as with {causes}, so each new token costs a pass over the whole text"}


def _to_literal(value: Any) -> Any:
    return tuple(value) if isinstance(value, tuple) else value  # a named tuple's repr has its class
