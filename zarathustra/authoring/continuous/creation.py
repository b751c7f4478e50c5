"""Writes a continuous project from the owner's torch module and evaluator."""

import ast
import json
from contextlib import nullcontext
from pathlib import Path
from typing import Final

import torch

from zarathustra.authoring.continuous.attached_data import attach_data
from zarathustra.authoring.continuous.client_notes import check_saving
from zarathustra.authoring.continuous.conversion import check_trainability, convert_as_called
from zarathustra.authoring.continuous.drafts import ContinuousDraft, ContinuousOptions
from zarathustra.authoring.continuous.evaluator import prepare_evaluator, validate_evaluator
from zarathustra.authoring.continuous.limits import Size
from zarathustra.authoring.continuous.model_source import find_source, read_own_file
from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.continuous.packing.discovery import pack_imports
from zarathustra.authoring.continuous.packing.installed import importing_beside
from zarathustra.authoring.continuous.packing.selection import Selection
from zarathustra.authoring.continuous.sizing import CALL_SECONDS
from zarathustra.authoring.continuous.successor_baseline import inherit_baseline, require_collapse_is_seen
from zarathustra.authoring.continuous.summary import check_noise, describe_scoring, describe_terms
from zarathustra.authoring.continuous.terms import fetch_offer, write_terms
from zarathustra.authoring.continuous.trial import compare_means, score_as_operator
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.drafting.options import LICENCE
from zarathustra.files.adapters import describe_first_adapter
from zarathustra.formats import metadata
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.measures import WORK_PER_SECOND
from zarathustra.formats.source_checks import validate_no_secret
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.work import compute_work
from zarathustra.scoring.owner_code.consent import Consent
from zarathustra.sdk.evaluation.cliffs import check_cliffs
from zarathustra.sdk.evaluation.unsandboxed import NOT_SANDBOXED
from zarathustra.sdk.network.client import OpenReader, open_reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.creation_warnings import save_creation_warnings
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.folder import (
    ARCHITECTURE,
    BASE,
    DATA,
    INITIAL,
    METADATA,
    PYTHON_EVALUATOR,
    TERMS,
    load_terms,
    require_empty,
    write_folder,
)
from zarathustra.sdk.projects.packed_code import check_licences, describe_packages, find_packages
from zarathustra.sdk.publishing.folders import ANY_LIMITS
from zarathustra.sdk.training.module_folder import encode_sample

NO_NETWORK: Final = "No network is configured, so the fee and the operators' time limit assume Ethereum's defaults."


async def create_project(
    folder: Path,
    module: object,
    example: object,
    evaluator: Path | OwnFile,
    options: ContinuousOptions,
    network: Network | None,
    connect: OpenReader = open_reader,
) -> ContinuousDraft:
    """Write the project that `zarathustra.create_continuous` describes. Nothing is written if it raises."""
    require_empty(folder)
    if not isinstance(module, torch.nn.Module):
        raise Invalid(Reason.BAD_ARGUMENT, f"pass an instance of torch.nn.Module, not {type(module).__name__}")
    file = attach_data(evaluator if isinstance(evaluator, OwnFile) else read_own_file(evaluator), options.data)
    with nullcontext() if options.packages is None else importing_beside(file.path):
        return await _create(folder, module, example, file, options, network, connect)


async def _create(
    folder: Path,
    module: torch.nn.Module,
    example: object,
    file: OwnFile,
    options: ContinuousOptions,
    network: Network | None,
    connect: OpenReader,
) -> ContinuousDraft:
    inherited = await inherit_baseline(module, example, file, options, network, connect)
    options = inherited.options
    validate_evaluator(file, options)
    selection = None if options.packages is None else Selection(options.packages, file.path)
    about = _write_metadata(folder, file, options)
    offer = await fetch_offer(options.reward, options.duration, network, connect)

    options.progress("converting the module")
    about_copy: list[str] = []
    signature, converted = convert_as_called(module, example, file, options, warn=about_copy.append)
    spec = ProjectSpec(architecture=converted.architecture, metadata=about, preprocessing=b"")
    if options.fit_evaluator:
        file = options.fit_evaluator(file, converted)

    options.progress("scoring it in torch")
    prepared = prepare_evaluator(file, signature, spec.fixed_architecture, options)
    if inherited.collapsed_leads is not None:
        require_collapse_is_seen(inherited.collapsed_leads, prepared.size)
    if selection:
        options.progress("packing what the evaluator imports")
        prepared = await pack_imports(prepared, selection, converted)
    spec = spec.extend(evaluator=prepared.source)
    unused, about_training = check_trainability(signature, converted, file, options.metric)
    warnings = [
        *inherited.warnings,
        *about_copy,
        *prepared.warnings,
        *about_training,
        *check_saving(module, converted),
    ]
    del signature  # its float32 copy of a large model makes way for the operators' worker

    options.progress("scoring it as operators will")
    artefacts = Artefacts.from_spec(spec, converted.weights, data=prepared.data, base=converted.base)
    scores, round_seconds, is_sandboxed = await score_as_operator(artefacts, prepared.trial)
    round_seconds = max(round_seconds, options.longest_round_seconds)
    baseline, size = spec.measure.average(scores), prepared.size
    work = _estimate_work(spec.fixed_architecture, size, round_seconds)

    source = (options.source or find_source(module, options.call)).encode()
    files = {
        ARCHITECTURE: converted.architecture,
        BASE: converted.base,
        DATA: prepared.data,
        metadata.ADAPTER_CONFIG: describe_first_adapter(module),
        INITIAL: converted.weights,
        PYTHON_EVALUATOR: prepared.source,
        metadata.MODEL_SOURCE: source,
        metadata.SAMPLE: encode_sample(prepared.sample) if prepared.sample else b"",
        METADATA: metadata.set_baseline_score(about, baseline),
        **inherited.files,
        TERMS: write_terms(offer, spec.measure, scores, rounds=size.effort.rounds, work=work),
    }
    warnings += _save_files(folder, files)
    if not is_sandboxed:
        warnings.append(NOT_SANDBOXED)

    terms = load_terms(folder, ANY_LIMITS, offer.market.token)
    needed_work = _estimate_work(spec.fixed_architecture, size.without_spare_calls(), round_seconds)
    spare_cost = offer.compute_cost(work) - offer.compute_cost(needed_work)
    shown_cost = f"up to {terms.currency.format(spare_cost)}" if spare_cost else "nothing"
    notes = describe_scoring(spec, prepared, scores, shown_cost) | describe_terms(terms, spec, baseline, offer)
    notes = {**inherited.notes, **notes, **unused}
    if packages := find_packages(prepared.source, prepared.data):
        notes |= describe_packages(packages)
        warnings += check_licences(packages)
    warnings += check_noise(prepared.trial, scores, terms)
    options.progress("searching for rare failures")
    cliffs = check_cliffs(artefacts, terms, baseline)
    save_creation_warnings(folder, cliffs)
    warnings += cliffs
    if network is None:
        warnings.append(NO_NETWORK)
    return ContinuousDraft(*compare_means(prepared.trial, spec.measure, scores), notes, warnings)


def _save_files(folder: Path, files: dict[str, bytes]) -> list[str]:
    """Write the files that are not empty, and return warnings about the source code among them."""
    warnings = []
    if len(files[metadata.MODEL_SOURCE]) > metadata.LINKED_FILES[metadata.MODEL_SOURCE]:
        files = {**files, metadata.MODEL_SOURCE: b""}
        warnings.append("The module's source is left out, because it is longer than 64 KiB.")
    for name in (metadata.MODEL_SOURCE, PYTHON_EVALUATOR):
        validate_no_secret(name, files[name])
    write_folder(folder, {name: content for name, content in files.items() if content})
    Consent.OWN.record(files[PYTHON_EVALUATOR])
    return warnings


def _write_metadata(folder: Path, evaluator: OwnFile, options: ContinuousOptions) -> bytes:
    docstring = (ast.get_docstring(evaluator.tree) or "")[: metadata.MAX_TEXT]
    paragraphs = map(metadata.clean_text, docstring.split("\n\n"))
    document = {
        "format": metadata.FORMAT,
        "title": options.title or folder.resolve().name,
        "description": "\n\n".join(paragraphs) if options.description is None else options.description,
        "licence": options.licence or LICENCE,
        **({"tags": options.tags} if options.tags else {}),
        **({} if options.after is None else {metadata.PREDECESSOR: options.after}),
    }
    content = (json.dumps(document, ensure_ascii=False, indent=1) + "\n").encode()
    metadata.parse_metadata(content)
    return content


def _estimate_work(architecture: Architecture, size: Size, round_seconds: float) -> int:
    """Return the cost of scoring one model: its price, or the measured time with the owner's code if that is more."""
    seconds = size.effort.rounds * (round_seconds + size.spare_calls * CALL_SECONDS)
    return max(compute_work(architecture, size.effort), round(seconds * WORK_PER_SECOND))
