"""A seeded project from `create_continuous`, whose models are judged as operators and the contract judge them."""

import asyncio
from collections.abc import Sequence
from math import inf
from pathlib import Path
from textwrap import dedent
from typing import Any, NamedTuple
from unittest import mock

import numpy as np
import torch

from tests.kit.continuous import without_repetition
from zarathustra.authoring.continuous import sizing
from zarathustra.authoring.continuous.creation import create_project
from zarathustra.authoring.continuous.drafts import ContinuousOptions
from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import Seed
from zarathustra.files.weights import encode_weights
from zarathustra.formats.report import compute_scores
from zarathustra.scoring.evaluation import evaluate
from zarathustra.scoring.scorer import Scorer
from zarathustra.sdk.evaluation.dry_runs import judge
from zarathustra.sdk.evaluation.unsandboxed import score_unsandboxed
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.wire.evaluator import EvaluateRequest


class Verdict(NamedTuple):
    outcome: Outcome
    reward: float  # in ETH
    value: float  # the challenger's, in the owner's unit


def build_linear(*weights: float) -> torch.nn.Module:
    module = torch.nn.Linear(len(weights), 1, bias=False)
    module.load_state_dict({"weight": torch.tensor([weights], dtype=torch.float32)})
    return module


def compute_own_mean(source: str, module: torch.nn.Module, rounds: int = 200) -> float:
    """Return the plain mean of the owner's `evaluate`, in torch and without any of the product's code."""
    names: dict[str, Any] = {}
    exec(dedent(source), names)  # noqa: S102

    def model(inputs: Any) -> Any:
        return module(torch.tensor(inputs, dtype=torch.float32)).detach().double().numpy()

    return float(np.mean([np.mean(names["evaluate"](model, np.random.default_rng(n))) for n in range(rounds)]))


class OwnedProject:
    def __init__(
        self, folder: Path, source: str, baseline: torch.nn.Module, *, may_repeat: bool = False, **options: Any
    ) -> None:
        path = folder / "evaluator.py"
        path.write_text(dedent(source), encoding="utf-8")
        # Without a limit on the time, a slow machine chooses the same number of repetitions.
        repeating = mock.patch.object(sizing, "REPEATING_SECONDS", inf) if may_repeat else without_repetition()
        with mock.patch("zarathustra.authoring.continuous.trial.secrets", token_bytes=bytes), repeating:
            creating = create_project(folder / "project", baseline, None, path, ContinuousOptions(**options), None)
            self.draft = asyncio.run(creating)
        project = load_project(folder / "project", None)
        self.files, self.terms = project.artefacts, project.terms

    def submit(self, *modules: torch.nn.Module, is_sandboxed: bool = True) -> list[Verdict]:
        """Judge the modules in turn, starting from the baseline. Each winner becomes the champion."""
        return asyncio.run(self._submit(modules, is_sandboxed))

    async def _submit(self, modules: Sequence[torch.nn.Module], is_sandboxed: bool) -> list[Verdict]:
        files, terms, champion, verdicts = self.files, self.terms, self.files.parameters, []
        async with Scorer() as scorer:
            score = scorer.score if is_sandboxed else score_unsandboxed
            for k, module in enumerate(modules, 1):
                challenger = encode_weights(module.state_dict(), files.spec.fixed_architecture, files.base)
                artefacts, seed = (files.architecture, files.evaluator, champion, challenger), Seed(k.to_bytes(32))
                request = EvaluateRequest(
                    bytes(32), *artefacts, seed, terms.rounds, k, terms.alpha_ppm, base=files.base
                )
                scores = compute_scores(await evaluate(score, request, ""))
                outcome, reward = judge(scores, min_gain=terms.min_gain, worse_tolerance=terms.worse_tolerance), 0
                if outcome is Outcome.IMPROVED:
                    champion, reward = challenger, min(terms.max_reward, terms.reward_rate * scores.gain_lower_bound)
                verdicts.append(Verdict(outcome, reward / 1e18, files.spec.measure.to_value(scores.challenger_score)))
        return verdicts
