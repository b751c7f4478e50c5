"""Writes a continuous project from the owner's torch module and evaluator."""

import ast
import json
from pathlib import Path
from typing import Final

import torch

from zarathustra.converters.modules import convert_module
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.drafting.options import LICENCE
from zarathustra.formats import metadata
from zarathustra.formats.architecture import ARCHITECTURE_4
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.work import compute_work
from zarathustra.sdk.competitions.creating.network_defaults import check_architecture_support
from zarathustra.sdk.continuous.drafts import ContinuousDraft, ContinuousOptions
from zarathustra.sdk.continuous.evaluator import PreparedEvaluator, prepare_evaluator, validate_evaluator
from zarathustra.sdk.continuous.limits import choose_effort
from zarathustra.sdk.continuous.model_source import find_source, read_own_file
from zarathustra.sdk.continuous.own_code import OwnFile, observe_calls
from zarathustra.sdk.continuous.signature import find_signature
from zarathustra.sdk.continuous.terms import Offer, fetch_offer, write_terms
from zarathustra.sdk.continuous.torch_model import TorchModel
from zarathustra.sdk.continuous.trial import score_as_operator
from zarathustra.sdk.continuous.wrapper import declare_format
from zarathustra.sdk.network.client import OpenReader, open_reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.definition import Artefacts, Terms
from zarathustra.sdk.projects.folder import (
    ARCHITECTURE,
    BASE,
    INITIAL,
    METADATA,
    PYTHON_EVALUATOR,
    TERMS,
    load_terms,
    require_empty,
    write_folder,
)
from zarathustra.sdk.publishing.folders import ANY_LIMITS
from zarathustra.sdk.training.module_folder import encode_sample

NOISY: Final = 0.1  # the baseline's uncertainty, as a share of its distance from a perfect score


async def create_project(
    folder: Path,
    module: object,
    example: object,
    evaluator: Path,
    options: ContinuousOptions,
    network: Network | None,
    connect: OpenReader = open_reader,
) -> ContinuousDraft:
    """Write the project that `zarathustra.create_continuous` describes. Nothing is written if it raises."""
    require_empty(folder)
    if not isinstance(module, torch.nn.Module):
        raise Invalid(Reason.BAD_ARGUMENT, f"pass an instance of torch.nn.Module, not {type(module).__name__}")
    file = read_own_file(evaluator)
    validate_evaluator(file, options)
    about = _write_metadata(folder, file, options)
    offer = await fetch_offer(options.reward, options.duration, network, connect)

    options.progress("converting the module")
    signature = find_signature(*observe_calls(file, TorchModel(module, example)))
    converted = convert_module(signature.build_module(), signature.example)
    spec = ProjectSpec(architecture=converted.architecture, metadata=about, preprocessing=b"")

    options.progress("scoring it in torch")
    prepared = prepare_evaluator(file, signature, spec.fixed_architecture, options)
    spec = spec.extend(evaluator=prepared.source)

    options.progress("scoring it as operators will")
    artefacts = Artefacts.from_spec(spec, converted.weights, base=converted.base)
    baseline, round_seconds = await score_as_operator(artefacts, prepared.trial)

    source, warnings = (options.source or find_source(module)).encode(), list(prepared.warnings)
    if len(source) > metadata.LINKED_FILES[metadata.MODEL_SOURCE]:
        source = b""
        warnings.append("The module's source is left out, because it is longer than 64 KiB.")
    files = {
        ARCHITECTURE: converted.architecture,
        BASE: converted.base,
        INITIAL: converted.weights,
        PYTHON_EVALUATOR: declare_format(prepared.source),
        metadata.MODEL_SOURCE: source,
        metadata.SAMPLE: encode_sample(prepared.sample) if prepared.sample else b"",
        METADATA: about,
        TERMS: _derive_terms(spec, offer, prepared, baseline, round_seconds),
    }
    write_folder(folder, {name: content for name, content in files.items() if content})

    notes = _describe_scoring(spec, prepared, baseline)
    notes |= _describe_terms(load_terms(folder, ANY_LIMITS, offer.market.token), spec, offer)
    warnings += _check_price(spec, prepared, options) + _check_network(folder, network)
    return ContinuousDraft(float(prepared.trial.means.mean()), spec.measure.to_value(baseline), notes, warnings)


def _write_metadata(folder: Path, evaluator: OwnFile, options: ContinuousOptions) -> bytes:
    docstring = (ast.get_docstring(evaluator.tree) or "")[: metadata.MAX_TEXT]
    paragraphs = map(metadata.clean_text, docstring.split("\n\n"))
    document = {
        "format": metadata.FORMAT,
        "title": options.title or folder.resolve().name,
        "description": "\n\n".join(paragraphs) if options.description is None else options.description,
        "licence": options.licence or LICENCE,
    }
    content = (json.dumps(document, ensure_ascii=False, indent=1) + "\n").encode()
    metadata.parse_metadata(content)
    return content


def _derive_terms(
    spec: ProjectSpec, offer: Offer, prepared: PreparedEvaluator, baseline: Micro, round_seconds: float
) -> bytes:
    effort = choose_effort(spec.fixed_architecture, spec.python_evaluator, prepared.trial.rounds)
    work, seconds = compute_work(spec.fixed_architecture, effort), effort.rounds * round_seconds
    return write_terms(offer, spec.measure, baseline, rounds=effort.rounds, work=work, seconds=seconds)


def _describe_scoring(spec: ProjectSpec, prepared: PreparedEvaluator, baseline: Micro) -> dict[str, str]:
    measure, declared, scale = spec.measure, spec.python_evaluator, prepared.scaling.scale
    in_torch, as_operator = prepared.trial.means.mean(), measure.to_value(baseline)
    direction = "lower" if scale.scale > 0 else "higher"
    clipping = "operators compare the rounds' means, so single samples are not capped"
    if declared.loss_range:
        clipping = f"one sample counts as at most {declared.loss_range / abs(scale.scale):.4g} worse than perfect"
    calls = "once" if declared.calls == 1 else f"{declared.calls:,} times"
    data = f"generate(rng, n), and {len(prepared.sample[0]):,} published samples" if prepared.sample else "scores only"
    return {
        "baseline": f"{scale.name} {in_torch:.6g} in torch, and {as_operator:.6g} as operators compute it",
        "goal": f"{direction} is better, and a perfect model has {scale.best:g}",
        "limits": f"a test round may call the model {calls}, on up to {declared.samples:,} samples; {clipping}",
        "training": f"contributors get {data}",
    }


def _describe_terms(terms: Terms, spec: ProjectSpec, offer: Offer) -> dict[str, str]:
    show, min_gain = terms.currency.format, spec.measure.format_gain(terms.min_gain)
    return {
        "reward": f"{show(terms.max_reward)} for a perfect model, and in proportion for any gain from {min_gain}",
        "deposit": f"{show(terms.pool)} for rewards and {show(terms.budget)} for fees; you get back what is left",
        "open for": offer.duration,
        "licence": spec.metadata.licence,
    }


def _check_price(spec: ProjectSpec, prepared: PreparedEvaluator, options: ContinuousOptions) -> list[str]:
    """Warn if either end of the way that the reward pays for is uncertain."""
    warnings, means, best = [], prepared.trial.means, prepared.scaling.scale.best
    if options.best is None and not prepared.scaling.has_floor:
        warnings.append(
            f"The whole reward is paid at {spec.measure.format_score(0)}, which is a guess. Set `best` (--best) to the "
            "value of a perfect model."
        )
    if (error := 2 * means.std() / len(means) ** 0.5) > NOISY * abs(means.mean() - best):
        warnings.append(
            f"Your module's {spec.measure.name} is known only to within {error:.2g}, so the reward for a gain may be "
            f"off by {error / abs(means.mean() - best):.0%}. Use more samples in each call of evaluate."
        )
    return warnings


def _check_network(folder: Path, network: Network | None) -> list[str]:
    if network is None:
        return ["No network is configured, so the fee and the operators' time limit assume Ethereum's defaults."]
    if ARCHITECTURE_4 not in network.formats:
        return [f"You cannot publish this until your network lists the format {ARCHITECTURE_4}."]
    return check_architecture_support(folder, network)
