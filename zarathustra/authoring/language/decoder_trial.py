"""The trial of a test that calls a decoder: scores the baseline in transformers, and derives the evaluator's scale."""

import secrets
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any
from zlib import crc32

import numpy as np

from zarathustra.authoring.continuous.drafts import ContinuousOptions
from zarathustra.authoring.continuous.evaluator import PreparedEvaluator, build_objective
from zarathustra.authoring.continuous.goals import choose_scale
from zarathustra.authoring.continuous.limits import Size
from zarathustra.authoring.continuous.own_code import OwnFile, TrialRound, average_samples, parse_result
from zarathustra.authoring.continuous.sizing import ROUNDS
from zarathustra.authoring.continuous.trial import TorchTrial, check_variety, get_round_key
from zarathustra.authoring.continuous.wrapper import Wrapper
from zarathustra.authoring.language.base import TransformersDecoder
from zarathustra.authoring.language.evaluator import get_declared_budget
from zarathustra.converters.modules.state import copy_for_evaluation
from zarathustra.core.findings import Finding
from zarathustra.core.statistics.worst_half import get_batching
from zarathustra.core.types import Seed
from zarathustra.formats.token_budget import ROUND_TOKENS, TEXT_TOKENS
from zarathustra.formats.work import Effort
from zarathustra.scoring.language.backends import split
from zarathustra.scoring.language.rounds import LanguageTest
from zarathustra.scoring.owner_code.decoder_calls import DecoderCallHandler
from zarathustra.telemetry.status_line import report_rounds


def prepare_decoder_test(
    file: OwnFile,
    test: LanguageTest,
    decoder: TransformersDecoder,
    vocabulary: int,
    options: ContinuousOptions,
    findings: list[Finding],
) -> tuple[PreparedEvaluator, list[list[int]]]:
    """Return the evaluator to publish, and a text of each round on which to compare the losses of tokens."""
    budget, seed = get_declared_budget(test), Seed(secrets.token_bytes(32))
    handler = DecoderCallHandler(decoder, vocabulary, budget, options.torch_rounds)
    rounds, texts = [], list[list[int]]()
    for number in range(options.torch_rounds):
        trial_round, read = _run_round(file, handler, get_round_key(seed, number), options.metric)
        rounds.append(trial_round)
        texts += [text for text in read if len(text) > 1][:1]
        report_rounds(len(rounds), options.torch_rounds)
    trial = TorchTrial(seed, rounds)
    findings += check_variety(trial)
    objective = build_objective(None, options, trial.baseline.mean)
    objective = replace(objective, has_fixed_direction=not test.has_own_evaluate, sample_name=options.sample_name)
    scale, about_goal = choose_scale(trial.baseline, objective, get_batching(ROUNDS).size)
    findings += about_goal
    settings = {**(file.settings or {}), ROUND_TOKENS: budget.tokens, TEXT_TOKENS: budget.length}
    size = Size(Effort(budget.batch, ROUNDS, times=budget.passes), 0, ())
    return PreparedEvaluator(file, Wrapper(scale, settings), trial, size, sample=()), texts


def open_decoder_rounds(
    file: OwnFile, test: LanguageTest, vocabulary: int, metric: str | None, model: Any
) -> Callable[[bytes], TrialRound]:
    """Return a function that runs the round with a key on a copy of a model, with transformers' `generate`."""
    decoder, budget = TransformersDecoder(copy_for_evaluation(model)), get_declared_budget(test)
    return lambda key: _run_round(file, DecoderCallHandler(decoder, vocabulary, budget, rounds=1), key, metric)[0]


def _run_round(
    file: OwnFile, handler: DecoderCallHandler, key: bytes, metric: str | None
) -> tuple[TrialRound, list[list[int]]]:
    """Run a round, and also return the texts that it gave the model."""
    calls, started = list[Sequence[Any]](), time.thread_time()

    def call(*arrays: Any) -> Any:
        calls.append(arrays)
        outputs = handler.call(*arrays)
        return outputs if len(outputs) > 1 else outputs[0]

    def evaluate(names: Mapping[str, Any], rng: np.random.Generator) -> Any:
        return parse_result(names["evaluate"](call, rng), metric)

    result, seconds = file.run_seeded(key, evaluate), time.thread_time() - started
    texts = [text.tolist() for _, tokens, lengths, *_ in calls for text in split(tokens, lengths)]
    trial_round = TrialRound(
        values=average_samples(result),
        rows=[len(lengths) for _, _, lengths, *_ in calls] or [0],
        seconds=seconds,
        evaluate_seconds=seconds,
        step_seconds=0.0,
        checksum=sum(crc32(tokens.tobytes()) for _, tokens, *_ in calls),
        needs_adapter=False,
        extremes=(float(result.min()), float(result.max())),
    )
    return trial_round, texts
