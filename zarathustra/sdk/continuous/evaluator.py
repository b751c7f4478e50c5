"""Turns the owner's evaluator into the file that operators run, by trying it on the owner's module."""

import secrets
import time
from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from math import inf
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.core.reasons import Reason
from zarathustra.formats import versions
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.evaluator import DEFAULT_SAMPLES
from zarathustra.formats.metrics import Metric
from zarathustra.formats.python_imports import (
    EXTENDED_IMPORTS,
    iter_imports,
    remove_unreachable_blocks,
    validate_imports,
)
from zarathustra.formats.work import Effort
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.sdk.continuous import limits, supervised
from zarathustra.sdk.continuous.drafts import ContinuousOptions
from zarathustra.sdk.continuous.own_code import OwnFile, generate_arrays
from zarathustra.sdk.continuous.scaling import Scaling, choose_scaling, require_losses
from zarathustra.sdk.continuous.signature import Signature
from zarathustra.sdk.continuous.torch_model import TorchModel, list_arrays
from zarathustra.sdk.continuous.trial import TorchTrial, score_in_torch
from zarathustra.sdk.continuous.wrapper import Wrapper, write_evaluator

FEW_SAMPLES: Final = 32
ROUND_SECONDS: Final = 0.5  # the goal for a round whose size the owner leaves open
SAMPLE_BYTES: Final = 4 * 2**20
FEW_COLUMNS: Final = 16  # so few are features with their own units, and not the points of a field
TINY: Final = 1e-8
TINY_VALUES: Final = (
    "Some inputs, outputs or targets are below 1e-8. Operators round values below 1e-12 to 0, so a trained model may "
    "score worse than in torch. Choose units in which the model's values are near 1."
)
DOUBLE_PRECISION: Final = (
    "Your module is in float64, but operators compute in float32, so a trained model may score worse than in torch. "
    "If its outputs need more than six digits, move large constant offsets into the evaluator."
)


@dataclass(frozen=True)
class PreparedEvaluator:
    """The evaluator to publish, and what its trial showed. `sample` holds training data, if the file generates any."""

    source: bytes
    trial: TorchTrial
    scaling: Scaling
    sample: Sequence[Array]
    warnings: Sequence[str]


def validate_evaluator(file: OwnFile, options: ContinuousOptions) -> None:
    """Raise Invalid for the mistakes that show without running the file."""
    imports = dict(iter_imports(remove_unreachable_blocks(deepcopy(file.tree))))
    validate_imports(imports, EXTENDED_IMPORTS | {versions.__name__})
    if file.find_function("evaluate"):
        return
    if not file.find_function("generate"):
        why = f"{file.path.name} must define a function evaluate(model, rng), or generate(rng, n)"
        raise Invalid(Reason.BAD_EVALUATOR, why)
    if options.metric is None:
        why = f"{file.path.name} has no evaluate(model, rng): define it, or name a metric of {supervised.OPTIONS}"
        raise Invalid(Reason.BAD_SETTING, why)
    if options.higher_is_better not in (None, supervised.find_metric(options.metric).is_higher_better):
        raise Invalid(Reason.BAD_SETTING, f"{options.metric} itself decides whether higher is better: leave that out")


def prepare_evaluator(
    file: OwnFile, signature: Signature, architecture: Architecture, options: ContinuousOptions
) -> PreparedEvaluator:
    """Run the evaluator in torch, and derive its scale and settings. Raises Invalid if it cannot be published."""
    model, declared, warnings = signature.model, limits.read_declared_settings(file), []
    metric = None if file.find_function("evaluate") else supervised.find_metric(options.metric or "")
    if metric:
        file = _add_metric(file, model, architecture, metric, declared)
    trial = score_in_torch(file, signature, options.metric, declared.get("LOSS_RANGE", inf))
    scaling = _choose_scaling(file, trial, metric, options)
    settings = limits.derive_settings(trial.rounds, scaling, declared)
    samples, calls = int(settings["SAMPLES"]), int(settings["CALLS"])
    if declared.get("CALLS", 0) < calls and limits.has_variable_calls(file, trial.rounds):
        settings["CALLS"] = limits.count_spare_calls(architecture, samples, calls)
        warnings.append(
            f"Your module needed up to {calls:,} calls per round, but a better one may need more, so the limit is "
            f"{settings['CALLS']:,}. A model that exceeds it is invalid: set CALLS in your file to the real maximum."
        )
    sample, hint = [], {}
    try:
        sample = _generate_sample(file, min(samples, DEFAULT_SAMPLES)) if file.find_function("generate") else []
        with file.explaining_errors():
            rows, flat = [one[:256] for one in sample], TorchModel(model.module, signature.example)
            if rows and signature.is_plain and (loss := supervised.choose_training_loss(flat, rows, metric)):
                hint = {"TRAINING_LOSS": loss.value}
    except Invalid as error:
        warnings.append(f"Contributors cannot train on the data of generate(rng, n): {error.message}")
    if any(one.values.max() > trial.highest_loss for one in trial.rounds):
        warnings.append(f"Some of your module's losses exceed your LOSS_RANGE, and count as {trial.highest_loss:g}.")
    highest_loss = None if "LOSS_RANGE" in settings else declared.get("LOSS_RANGE")  # or operators clip them
    needs_adapter = signature.needs_adapter or any(one.needs_adapter for one in trial.rounds)
    warnings += _check_precision(signature, sample)
    wrapper = Wrapper(scaling.scale, {**settings, **hint}, highest_loss, signature.adapter if needs_adapter else "")
    return PreparedEvaluator(write_evaluator(file, wrapper), trial, scaling, sample, warnings)


def _check_precision(signature: Signature, sample: Sequence[Array]) -> list[str]:
    """Warn of the limits of float32, which an untrained module is too imprecise to show in its score."""
    warnings = [DOUBLE_PRECISION] if signature.model.is_double else []
    arrays = [*signature.example, *list_arrays(signature.result).values(), *sample]
    sizes = [
        np.abs(1.0 * one).max(axis=0 if np.ndim(one) == 2 and one.shape[1] <= FEW_COLUMNS else None) for one in arrays
    ]
    return [*warnings, TINY_VALUES] if any(((size > 0) & (size < TINY)).any() for size in sizes) else warnings


def _add_metric(
    file: OwnFile, model: TorchModel, architecture: Architecture, metric: Metric, declared: Mapping[str, float]
) -> OwnFile:
    """Add `evaluate` for the owner's SAMPLES, or else for as many as operators can score quickly."""
    started = time.thread_time()
    data = generate_arrays(file, FEW_SAMPLES)
    seconds, samples = (time.thread_time() - started) / FEW_SAMPLES, limits.LARGE_ROUND
    while samples > FEW_SAMPLES and (
        samples * seconds > ROUND_SECONDS or not limits.fits_budget(architecture, Effort(samples, MIN_ROUNDS))
    ):
        samples //= 2
    return supervised.add_evaluate(file, model, data, metric, int(declared.get("SAMPLES", samples)))


def _choose_scaling(file: OwnFile, trial: TorchTrial, metric: Metric | None, options: ContinuousOptions) -> Scaling:
    if metric:
        is_higher = metric.is_higher_better
        best = float(is_higher) if options.best is None else options.best
        return choose_scaling(trial.values, metric.label, is_higher_better=is_higher, best=best, floor=float(is_higher))
    if options.higher_is_better is None and (function := file.find_function("evaluate")):
        require_losses(function, trial.rounds[0].values, options.metric or "")
    is_higher = bool(options.higher_is_better)
    name = options.metric or ("score" if is_higher else "loss")
    return choose_scaling(trial.values, name, is_higher_better=is_higher, best=options.best)


def _generate_sample(file: OwnFile, rows: int) -> list[Array]:
    """Generate about as much training data as one evaluation does, within SAMPLE_BYTES."""
    first = generate_arrays(file, rows, secrets.token_bytes(16))
    limit = max(1, SAMPLE_BYTES // sum(one[0].nbytes for one in first))
    more = [generate_arrays(file, rows, secrets.token_bytes(16)) for _ in range(min(MIN_ROUNDS - 1, limit // rows))]
    with file.explaining_errors():
        return [np.concatenate(parts)[:limit] for parts in zip(first, *more, strict=True)]
