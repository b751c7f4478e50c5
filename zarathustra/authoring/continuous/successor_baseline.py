"""Chooses a successor's baseline: the predecessors' public model that does best under the new evaluator.

A champion may fit only a flawed evaluator. Anybody could then sell an earlier model to the owner a second time.
"""

import secrets
from collections.abc import AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from math import inf
from typing import Final

import numpy as np
from torch import nn

from zarathustra.authoring.continuous import limits, supervised
from zarathustra.authoring.continuous.drafts import ContinuousOptions
from zarathustra.authoring.continuous.evaluator import FEW_SAMPLES, build_objective, validate_evaluator
from zarathustra.authoring.continuous.goals import find_loss_sign
from zarathustra.authoring.continuous.own_code import OwnFile, TrialRound, generate_arrays, observe_calls, run_round
from zarathustra.authoring.continuous.prices import MAX_FEES_IN_REWARD
from zarathustra.authoring.continuous.signature import find_signature
from zarathustra.authoring.continuous.successors import (
    PublicModel,
    inherit_options,
    load_last_champion,
    require_network,
)
from zarathustra.authoring.continuous.torch_model import TorchModel, apply_call
from zarathustra.authoring.continuous.trial import TorchTrial, get_round_key
from zarathustra.chain.market import BASELINE_INDEX
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.statistics.worst_half import get_batching
from zarathustra.core.types import ProjectId, Seed, SubmissionIndex
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.sdk.network.client import OpenReader, Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.download import fetch_artefacts
from zarathustra.sdk.projects.models import fetch_model
from zarathustra.sdk.projects.predecessor import RECORD, encode_record
from zarathustra.telemetry.status_line import report_rounds

ROUNDS_AFTER_COLLAPSE: Final = 512  # as in sixteen tests, to find a failure that most tests miss
SIMULATED_TESTS: Final = 5_000
UNAVAILABLE: Final = (
    "could not download {}. If it beats your baseline, anybody with a copy could be paid for it, so try again later. "
    "If it is lost for good, load the champion into your module yourself, and leave out `after` (--after)"
)


@dataclass(frozen=True)
class Inheritance:
    """A new project's completed options, and what a predecessor adds to its folder and its summary.

    If a collapsed champion was passed over, `collapsed_leads` has its lead over the baseline in each run of `evaluate`.
    """

    options: ContinuousOptions
    files: Mapping[str, bytes] = field(default_factory=dict)
    notes: Mapping[str, str] = field(default_factory=dict)
    findings: Sequence[Finding] = ()
    collapsed_leads: Array | None = None


async def inherit_baseline(
    module: nn.Module,
    example: object,
    file: OwnFile,
    options: ContinuousOptions,
    network: Network | None,
    connect: OpenReader,
) -> Inheritance:
    """Load the best public model of the project `options.after`, if any, and of its predecessors into the module."""
    if options.after is None:
        return Inheritance(options)
    options.progress(f"downloading project {options.after}")
    async with connect(require_network(network)) as reader:
        champion = await load_last_champion(reader, module, options.after)
        options, findings = inherit_options(options, champion.files.spec, file), list[Finding]()
        validate_evaluator(file, options)
        rounds = ROUNDS_AFTER_COLLAPSE if champion.has_collapsed else MIN_ROUNDS
        test = _PairedTest(module, example, file, options, champion.files.spec.measure.samples, rounds)
        champion_losses = test.score(champion)
        best, best_losses = champion, champion_losses
        async for model in _iter_earlier_models(reader, champion, findings.append):
            if is_better(losses := test.score(model), best_losses, has_collapsed=champion.has_collapsed):
                best, best_losses = model, losses
    best.load_into(module)
    origin, collapsed_leads = "whose champion is the baseline", None
    if best is not champion:
        name = _name_model(best.project_id, best.index)
        origin = f"but starts from {name}, which beats the champion under your evaluator"
        if champion.has_collapsed:
            collapsed_leads = best_losses - champion_losses
    files = {RECORD: encode_record(champion.project_id, champion.index)}
    return Inheritance(options, files, {"follows": f"project {options.after}, {origin}"}, findings, collapsed_leads)


def check_collapse_is_seen(leads: Array, size: limits.Size) -> Iterator[Finding]:
    """Check that the collapsed champion, which is public, would not win often enough to profit."""
    batches, rounds_in_batch, deciding = get_batching(size.effort.rounds)
    rng = np.random.default_rng(0)
    batch_leads = rng.choice(leads, (SIMULATED_TESTS, rounds_in_batch * size.repetition.runs)).mean(axis=1)
    tests = np.sort(rng.choice(batch_leads, (SIMULATED_TESTS, batches)), axis=1)
    if (chance := (tests[:, :deciding].sum(axis=1) > 0).mean()) > 1 / MAX_FEES_IN_REWARD:
        yield Finding(
            Rule.UNSEEN_COLLAPSE,
            f"The predecessor's collapsed champion is public, and would win about 1 in {1 / chance:.0f} of this "
            "project's tests, which miss its failure.",
            "Make your evaluator generate the failing inputs more often, or use more samples.",
        )


def is_better(losses: Array, incumbent: Array, *, has_collapsed: bool) -> bool:
    """Return whether a model leads on average and in most rounds.

    The mean alone would let one rare failure disqualify a model that would then win most of the operators' tests.
    After a collapse it must, because a huge failure in the baseline would raise the successor's cap.
    """
    leads_in_most = (losses < incumbent).sum() > (losses > incumbent).sum()
    return bool(losses.mean() < incumbent.mean() and (leads_in_most or has_collapsed))


@dataclass
class _PairedTest:
    """Scores models in torch, all on the same rounds. `samples` is the size of a round for a built-in metric."""

    module: nn.Module
    example: object
    file: OwnFile
    options: ContinuousOptions
    samples: int
    rounds: int
    seed: Seed = field(default_factory=lambda: Seed(secrets.token_bytes(32)))
    sign: int = 0  # turns a value into a loss; the first model's values settle it for all

    def score(self, model: PublicModel) -> Array:
        """Return a loss for each round. It is infinite where operators would find the model invalid."""
        self.options.progress(f"scoring {_name_model(model.project_id, model.index)}")
        try:
            model.load_into(self.module)
            return self._run_rounds()
        except Invalid:  # if the evaluator is at fault, the baseline's trial reports that
            return np.full(self.rounds, inf)

    def _run_rounds(self) -> Array:
        file, options = self.file, self.options
        model = TorchModel(apply_call(self.module, options.call, options.adapter), self.example)
        signature = find_signature(*observe_calls(file, model))
        declared = limits.read_declared_settings(file)
        metric = None
        if not file.find_function("evaluate"):
            metric = supervised.find_metric(options.metric or "")
            samples = int(declared.get("SAMPLES", min(max(self.samples, FEW_SAMPLES), limits.LARGE_ROUND)))
            file = supervised.add_evaluate(file, signature.model, generate_arrays(file, FEW_SAMPLES), metric, samples)
        run = partial(run_round, file, signature, metric=options.metric)
        if options.open_rounds:
            run = options.open_rounds(self.module)
        valid: dict[int, TrialRound] = {}
        for number in range(self.rounds):
            with suppress(Invalid):
                valid[number] = run(get_round_key(self.seed, number))
            report_rounds(number + 1, self.rounds)
        losses = np.full(self.rounds, inf)
        if valid:
            baseline = TorchTrial(self.seed, list(valid.values()), declared.get("LOSS_RANGE", inf)).baseline
            self.sign = self.sign or find_loss_sign(baseline, build_objective(metric, options, baseline.mean))
            losses[list(valid)] = self.sign * baseline.means
        return losses


async def _iter_earlier_models(
    reader: Reader, champion: PublicModel, report: Callable[[Finding], None]
) -> AsyncIterator[PublicModel]:
    """Yield the other winners and the baselines of a champion's project and its predecessors, newest first.

    Raises Retry if a model of the champion's own project is unavailable. Older ones only get a warning, because
    gateways keep no file for ever, and they were compared when that project was created.
    """
    project_id, files, missing = champion.project_id, champion.files, []
    while True:
        for index in reversed([BASELINE_INDEX, *await reader.market.fetch_winners(project_id)]):
            if (project_id, index) == (champion.project_id, champion.index):
                continue
            try:
                weights = await fetch_model(reader, project_id, index)
            except ZarathustraError as error:
                if project_id == champion.project_id and isinstance(error, Retry):
                    raise Retry(error.reason, UNAVAILABLE.format(_name_model(project_id, index))) from error
                missing.append(_name_model(project_id, index))
            else:
                yield PublicModel(project_id, index, replace(files, parameters=weights))
        earlier = files.spec.metadata.predecessor
        if earlier is None or earlier >= project_id:  # an owner can name any number, even its own project's
            break
        project_id = ProjectId(earlier)
        try:
            files = await fetch_artefacts(reader, project_id, attachments=False)
        except ZarathustraError:
            missing.append(f"the models of project {project_id}")
            break
    if missing:
        risk = "If such a model beats your baseline, anybody with a copy can be paid for it."
        report(Finding(Rule.INCOMPARABLE_PROJECT, f"Could not download and compare {', '.join(missing)}. {risk}"))


def _name_model(project_id: ProjectId, index: SubmissionIndex) -> str:
    return f"submission {index} of project {project_id}" if index else f"the baseline of project {project_id}"
