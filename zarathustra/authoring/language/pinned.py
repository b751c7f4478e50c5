"""Creates a project on a pinned base, whose entries are LoRA adapters. Nothing is traced, and no weights are copied."""

from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from zarathustra.authoring.continuous.creation import (
    NO_NETWORK,
    check_sources,
    save_files,
    write_metadata,
)
from zarathustra.authoring.continuous.drafts import ContinuousDraft, ContinuousOptions
from zarathustra.authoring.continuous.evaluator import PreparedEvaluator, validate_evaluator
from zarathustra.authoring.continuous.model_source import read_own_file
from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.continuous.packing.discovery import pack_imports
from zarathustra.authoring.continuous.packing.installed import importing_beside
from zarathustra.authoring.continuous.packing.selection import Selection
from zarathustra.authoring.continuous.sizing import ROUNDS
from zarathustra.authoring.continuous.summary import check_baseline, describe_goal, describe_terms
from zarathustra.authoring.continuous.terms import Offer, fetch_offer, write_terms
from zarathustra.authoring.continuous.trial import (
    TorchTrial,
    check_agreement,
    compare_means,
    score_as_operator,
)
from zarathustra.authoring.language import sizing
from zarathustra.authoring.language.base import OwnBase, TransformersDecoder, check_losses, pin_own_base
from zarathustra.authoring.language.decoder_trial import prepare_decoder_test
from zarathustra.authoring.language.evaluator import adapt_options, describe_test, get_declared_budget, write_test
from zarathustra.authoring.language.tokenizer import load_tokenizer
from zarathustra.authoring.language.trial_run import TextTask, TrialRun, run_trial, validate_arguments
from zarathustra.authoring.language.verifier import check_in_sandbox
from zarathustra.converters.modules import ConvertedModule
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Level, collect_findings, decide, stop_at_error
from zarathustra.core.reasons import Reason
from zarathustra.drafting.findings import DEFERRED
from zarathustra.formats import metadata
from zarathustra.formats.language_model import PinnedModel, encode_language_architecture
from zarathustra.formats.measures import WORK_PER_SECOND
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.token_budget import (
    Budget,
    compute_round_work,
    count_cached_tokens,
    validate_token_budget,
)
from zarathustra.runtime.network_file import DEFAULT_MAX_TFLOP
from zarathustra.scoring.language.rounds import LanguageTest
from zarathustra.sdk.bases import prepare_base
from zarathustra.sdk.evaluation.soundness import SOLVES_NOTHING
from zarathustra.sdk.evaluation.unsandboxed import NOT_SANDBOXED
from zarathustra.sdk.network.client import OpenReader, open_reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.folder import (
    ARCHITECTURE,
    DATA,
    INITIAL,
    METADATA,
    PYTHON_EVALUATOR,
    TERMS,
    load_terms,
    require_empty,
)
from zarathustra.sdk.projects.packed_code import check_licences, describe_packages, find_packages
from zarathustra.sdk.projects.saved_findings import remember_accepted, save_findings
from zarathustra.sdk.projects.tokenizer_files import write_tokenizer_files
from zarathustra.sdk.publishing.folders import ANY_LIMITS
from zarathustra.sdk.publishing.public_secrets import check_public_files

TFLOP: Final = 10**12


async def create_pinned_project(
    folder: Path,
    module: Any,
    task: TextTask,
    options: ContinuousOptions,
    network: Network | None,
    connect: OpenReader = open_reader,
) -> ContinuousDraft:
    """Write a project for a model's name or folder, or for a peft model. Nothing is written if it raises."""
    require_empty(folder)
    file = read_own_file(task.path)
    validate_arguments(file, task, options)
    if options.after is not None:
        raise Invalid(Reason.BAD_ARGUMENT, "`after` needs a traced model: pass the champion of `load_module` instead")
    offer = await fetch_offer(options.reward, options.duration, network, connect)
    options.progress("fetching the base model")
    base = pin_own_base(module, task.rank)
    task = replace(task, tokenizer=load_tokenizer(base.source) if task.tokenizer is None else task.tokenizer)
    with importing_beside(file.path), collect_findings(options.accepted) as findings:
        options.progress("trying the tasks")
        run = run_trial(file, task, base.load_generation_config(), options)
        options = adapt_options(options, run)
        findings.extend([*options.findings, *check_sources(file)])
        stop_at_error(findings, options.accepted)
        test = _size_test(run, base.model, network.max_work if network else DEFAULT_MAX_TFLOP * TFLOP)
        artefacts, trial = await _build_artefacts(folder, base, run, test, options, findings)
        draft = await _score_and_save(folder, artefacts, trial, run, offer, options, findings)
    notes = {"base": _describe_base(base.model), **describe_test(test, ROUNDS), **draft.notes}
    shown = decide([*draft.findings, *([] if network else [NO_NETWORK])], options.accepted, deferred=DEFERRED)
    return replace(draft, notes=notes, warnings=list(map(str, shown)), findings=shown)


def _size_test(run: TrialRun, model: PinnedModel, max_work: int) -> LanguageTest:
    """Return the largest test that the network allows, or the owner's own size. Raises Invalid if it is too large."""
    if max(run.codec.settings.stop_tokens) >= model.config.vocabulary:
        raise Invalid(Reason.BAD_ARGUMENT, "the tokenizer has tokens that the base lacks: use the base's own")
    if run.test.has_own_evaluate:
        max_length = min(model.config.max_length, count_cached_tokens(model.config))
        test = sizing.size_own_test(run, run.test, sizing.MAX_BATCH, max_length)
    else:
        if run.test.is_exact:
            sizing.count_answer_tokens(run)  # refuses answers that exceed max_new_tokens
        validate_token_budget(model, Budget(length=max(map(run.test.count_tokens, run.tasks))), ROUNDS)
        test = sizing.fit_prompts(
            run, run.test, sizing.MAX_BATCH, lambda sized: _compute_work(model, sized) <= max_work
        )
    if (work := _compute_work(model, test)) > max_work:
        why = f"the test takes {work / TFLOP:,.1f} TFLOP for each model, and the network allows {max_work // TFLOP:,}"
        raise Invalid(Reason.TOO_EXPENSIVE, f"{why}: use fewer or shorter texts in a round")
    validate_token_budget(model, Budget(*test.budget), ROUNDS)
    return test


def _compute_work(model: PinnedModel, test: LanguageTest) -> int:
    return ROUNDS * compute_round_work(model.config, model.rank, get_declared_budget(test))


async def _build_artefacts(
    folder: Path, base: OwnBase, run: TrialRun, test: LanguageTest, options: ContinuousOptions, findings: list[Finding]
) -> tuple[Artefacts, TorchTrial]:
    """Score the baseline in transformers, derive the scale from that, and pack and rehearse the evaluator."""
    file = write_test(run, test)
    validate_evaluator(file, options)
    selection, about = Selection(options.packages or (), file.path), write_metadata(folder, file, options)
    prepare_base(base.model.base, base.source)
    options.progress("scoring it in transformers")
    prepared = _score_in_transformers(base, file, test, options, findings)

    options.progress("packing what the evaluator imports")
    architecture = encode_language_architecture(replace(base.model, max_work=_compute_work(base.model, test)))
    prepared, unmet_needs = await pack_imports(prepared, selection, ConvertedModule(architecture, base.adapter, b""))
    spec = ProjectSpec(architecture=architecture, evaluator=prepared.source, metadata=about, preprocessing=b"")
    artefacts = Artefacts.from_spec(spec, base.adapter, data=prepared.data)
    findings += [*unmet_needs, *check_in_sandbox(file, artefacts), *check_public_files(artefacts)]
    stop_at_error(findings, options.accepted)
    return artefacts, prepared.trial


def _score_in_transformers(
    base: OwnBase, file: OwnFile, test: LanguageTest, options: ContinuousOptions, findings: list[Finding]
) -> PreparedEvaluator:
    decoder = TransformersDecoder(base.load_in_transformers())
    prepared, texts = prepare_decoder_test(file, test, decoder, base.model.config.vocabulary, options, findings)
    if texts:
        findings += check_losses(base, decoder, texts)
    return prepared


async def _score_and_save(
    folder: Path,
    artefacts: Artefacts,
    trial: TorchTrial,
    run: TrialRun,
    offer: Offer,
    options: ContinuousOptions,
    findings: list[Finding],
) -> ContinuousDraft:
    options.progress("scoring it as operators will")
    spec, measure = artefacts.spec, artefacts.spec.measure
    scores, round_seconds, is_sandboxed = await score_as_operator(artefacts, trial)
    findings += [*check_agreement(trial, measure, scores), *([] if is_sandboxed else [NOT_SANDBOXED])]
    baseline, priced_work = measure.average(scores), spec.pinned_model.max_work if spec.pinned_model else 0
    work = max(priced_work, round(ROUNDS * round_seconds * WORK_PER_SECOND))  # a slow reward costs time too
    files = {
        ARCHITECTURE: artefacts.architecture,
        DATA: artefacts.data,
        INITIAL: artefacts.parameters,
        PYTHON_EVALUATOR: artefacts.evaluator,
        METADATA: metadata.set_baseline_score(artefacts.metadata, baseline),
        TERMS: write_terms(offer, measure, scores, rounds=ROUNDS, work=work),
        **write_tokenizer_files(run.codec.vocabulary, run.codec.settings),
    }
    decide(findings, options.accepted, deferred=DEFERRED)
    save_files(folder, files)

    terms = load_terms(folder, ANY_LIMITS, offer.market.token)
    in_transformers, as_operator = compare_means(trial, measure, scores)
    notes = {
        "baseline": f"{measure.name} {in_transformers:.6g} in transformers, and {as_operator:.6g} for operators, in "
        f"{len(trial.rounds)} rounds; operators find {measure.to_value(baseline):.6g} in {len(scores)}",
        "goal": describe_goal(measure),
        "work": f"up to {priced_work / TFLOP:,.3g} TFLOP for each model; about {ROUNDS * round_seconds:,.0f} s here",
        **describe_terms(terms, spec, baseline, offer),
    }
    if packages := find_packages(artefacts.evaluator, artefacts.data):
        notes |= describe_packages(packages)
        findings += check_licences(packages)
    findings += check_baseline(trial, scores, terms)
    lasting = [finding for finding in findings if finding.rule.level is Level.OBJECTION or finding == SOLVES_NOTHING]
    save_findings(folder, lasting)
    remember_accepted(folder, options.accepted)
    return ContinuousDraft(in_transformers, as_operator, notes, [], findings)


def _describe_base(model: PinnedModel) -> str:
    licence = f"licence {model.base.license}" if model.base.license else "no licence stated"
    return f"{model.base.name} ({licence}); entries are LoRA adapters of up to rank {model.rank}"
