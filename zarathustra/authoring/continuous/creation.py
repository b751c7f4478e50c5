"""Writes a continuous project from the owner's torch module and evaluator."""

import ast
import json
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Final

import torch

from zarathustra.authoring.continuous.attached_data import attach_data
from zarathustra.authoring.continuous.client_notes import check_saving
from zarathustra.authoring.continuous.conversion import check_trainability, convert_as_called
from zarathustra.authoring.continuous.drafts import ContinuousDraft, ContinuousOptions
from zarathustra.authoring.continuous.evaluator import PreparedEvaluator, prepare_evaluator, validate_evaluator
from zarathustra.authoring.continuous.limits import Size
from zarathustra.authoring.continuous.model_source import find_source, read_own_file
from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.continuous.packing.discovery import list_packable_imports, pack_imports
from zarathustra.authoring.continuous.packing.installed import importing_beside
from zarathustra.authoring.continuous.packing.selection import Selection
from zarathustra.authoring.continuous.sizing import CALL_SECONDS
from zarathustra.authoring.continuous.successor_baseline import check_collapse_is_seen, inherit_baseline
from zarathustra.authoring.continuous.summary import check_baseline, describe_scoring, describe_terms
from zarathustra.authoring.continuous.terms import Offer, fetch_offer, write_terms
from zarathustra.authoring.continuous.trial import check_agreement, compare_means, score_as_operator
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Accepted, Finding, Level, Rule, collect_findings, decide, has_error, stop_at_error
from zarathustra.core.reasons import Reason
from zarathustra.drafting.findings import DEFERRED
from zarathustra.drafting.options import LICENCE
from zarathustra.files.adapters import describe_first_adapter
from zarathustra.formats import metadata
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.measures import WORK_PER_SECOND
from zarathustra.formats.source_checks import check_for_secret, validate_no_secret
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.work import compute_work
from zarathustra.scoring.owner_code.consent import Consent
from zarathustra.sdk.evaluation.cliffs import check_cliffs
from zarathustra.sdk.evaluation.unsandboxed import NOT_SANDBOXED
from zarathustra.sdk.network.client import OpenReader, open_reader
from zarathustra.sdk.network.config import Network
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
from zarathustra.sdk.projects.saved_findings import remember_accepted, save_findings
from zarathustra.sdk.publishing.folders import ANY_LIMITS
from zarathustra.sdk.publishing.public_secrets import check_public_files
from zarathustra.sdk.training.module_folder import encode_sample

NO_NETWORK: Final = Finding(
    Rule.NO_NETWORK, "No network is configured, so the fee and the operators' time limit assume Ethereum's defaults."
)
LONG_SOURCE: Final = Finding(Rule.INCOMPLETE_KIT, "The module's source is left out, because it is longer than 64 KiB.")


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
    notes = {}
    if options.packages is None and (imports := list_packable_imports(file)):
        options = replace(options, packages=())
        notes["packages"] = f"turned on, because your evaluator imports {', '.join(imports)}"
    imports_beside = nullcontext() if options.packages is None else importing_beside(file.path)
    with imports_beside, collect_findings(options.accepted) as findings:
        findings.extend(options.findings)
        draft = await _create(folder, module, example, file, options, network, connect, findings)
    return replace(draft, notes={**draft.notes, **notes})


async def _create(
    folder: Path,
    module: torch.nn.Module,
    example: object,
    file: OwnFile,
    options: ContinuousOptions,
    network: Network | None,
    connect: OpenReader,
    findings: list[Finding],
) -> ContinuousDraft:
    source = _read_source(module, options, findings)
    findings += [*check_sources(file, source), *check_for_secret(DATA, file.data)]
    if has_error(options.findings):  # the test cannot be tried, whereas a secret waits for the trial's findings
        decide(findings, options.accepted)
    inherited = await inherit_baseline(module, example, file, options, network, connect)
    options = inherited.options
    about = write_metadata(folder, file, options)
    findings += [*inherited.findings, *check_for_secret(METADATA, about, Rule.SECRET_IN_CODE)]
    validate_evaluator(file, options)
    selection = None if options.packages is None else Selection(options.packages, file.path)
    offer = await fetch_offer(options.reward, options.duration, network, connect)

    options.progress("converting the module")
    signature, converted = convert_as_called(module, example, file, options, findings)
    spec = ProjectSpec(architecture=converted.architecture, metadata=about, preprocessing=b"")
    if options.fit_evaluator:
        file = options.fit_evaluator(file, converted)

    options.progress("scoring it in torch")
    prepare: Callable[..., PreparedEvaluator] = options.prepare_evaluator or prepare_evaluator
    prepared = prepare(file, signature, spec.fixed_architecture, options, findings)
    if inherited.collapsed_leads is not None:
        findings += check_collapse_is_seen(inherited.collapsed_leads, prepared.size)
    stop_at_error(findings, options.accepted)
    if selection:
        options.progress("packing what the evaluator imports")
        prepared, unmet_needs = await pack_imports(prepared, selection, converted)
        findings += unmet_needs
    spec = spec.extend(evaluator=prepared.source)
    unused, about_training = check_trainability(signature, converted, file, options.metric)
    findings += [*about_training, *check_saving(module, converted)]
    del signature  # its float32 copy of a large model makes way for the operators' worker

    options.progress("scoring it as operators will")
    artefacts = Artefacts.from_spec(spec, converted.weights, data=prepared.data, base=converted.base)
    findings += [*options.check_artefacts(artefacts), *check_public_files(artefacts)]
    stop_at_error(findings, options.accepted)
    scores, round_seconds, is_sandboxed = await score_as_operator(artefacts, prepared.trial)
    findings += [*check_agreement(prepared.trial, spec.measure, scores), *([] if is_sandboxed else [NOT_SANDBOXED])]
    round_seconds = max(round_seconds, options.longest_round_seconds)
    baseline, size = spec.measure.average(scores), prepared.size
    work = _estimate_work(spec.fixed_architecture, size, round_seconds)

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
    decide(findings, options.accepted, deferred=DEFERRED)
    save_files(folder, files)

    terms = load_terms(folder, ANY_LIMITS, offer.market.token)
    shown_cost = _describe_spare_cost(offer, spec.fixed_architecture, size, round_seconds)
    notes = {
        **inherited.notes,
        **describe_scoring(spec, prepared, scores, shown_cost),
        **describe_terms(terms, spec, baseline, offer),
        **unused,
        **_review_packages(prepared, findings),
    }
    findings += check_baseline(prepared.trial, scores, terms)
    options.progress("searching for rare failures")
    cliffs = check_cliffs(artefacts, terms, baseline)
    _remember(folder, findings, cliffs, options.accepted)
    shown = decide([*findings, *cliffs, *([] if network else [NO_NETWORK])], options.accepted, deferred=DEFERRED)
    return ContinuousDraft(*compare_means(prepared.trial, spec.measure, scores), notes, list(map(str, shown)), shown)


def check_sources(evaluator: OwnFile, model_source: bytes = b"") -> list[Finding]:
    """Report the secrets in the source code that a project would publish."""
    sources = {PYTHON_EVALUATOR: evaluator.source.encode(), metadata.MODEL_SOURCE: model_source}
    return [finding for name, code in sources.items() for finding in check_for_secret(name, code, Rule.SECRET_IN_CODE)]


def _read_source(module: torch.nn.Module, options: ContinuousOptions, findings: list[Finding]) -> bytes:
    source = (options.source or find_source(module, options.call)).encode()
    if len(source) <= metadata.LINKED_FILES[metadata.MODEL_SOURCE]:
        return source
    findings.append(LONG_SOURCE)
    return b""


def _review_packages(prepared: PreparedEvaluator, findings: list[Finding]) -> dict[str, str]:
    """Return the summary's rows on any packed code, and add the findings on its licences."""
    if not (packages := find_packages(prepared.source, prepared.data)):
        return {}
    findings += check_licences(packages)
    return describe_packages(packages)


def _remember(folder: Path, findings: Sequence[Finding], cliffs: Sequence[Finding], accepted: Accepted) -> None:
    """Save what `check` should repeat, but cannot find itself, and what the owner has accepted."""
    objections = [finding for finding in findings if finding.rule.level is Level.OBJECTION]
    save_findings(folder, [*objections, *cliffs])
    remember_accepted(folder, accepted)


def save_files(folder: Path, files: dict[str, bytes]) -> None:
    """Write the files that are not empty. Raises Invalid if the source code among them has a secret."""
    for name in (metadata.MODEL_SOURCE, PYTHON_EVALUATOR):
        validate_no_secret(name, files.get(name, b""))
    write_folder(folder, {name: content for name, content in files.items() if content})
    Consent.OWN.record(files[PYTHON_EVALUATOR])


def write_metadata(folder: Path, evaluator: OwnFile, options: ContinuousOptions) -> bytes:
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


def _describe_spare_cost(offer: Offer, architecture: Architecture, size: Size, round_seconds: float) -> str:
    """Return what the spare calls add to the fee."""
    allowed, needed = (
        offer.compute_cost(_estimate_work(architecture, calls, round_seconds))
        for calls in (size, size.without_spare_calls())
    )
    return f"up to {offer.market.token.format(allowed - needed)}" if allowed > needed else "nothing"


def _estimate_work(architecture: Architecture, size: Size, round_seconds: float) -> int:
    """Return the cost of scoring one model: its price, or the measured time with the owner's code if that is more."""
    seconds = size.effort.rounds * (round_seconds + size.spare_calls * CALL_SECONDS)
    return max(size.token_work or compute_work(architecture, size.effort), round(seconds * WORK_PER_SECOND))
