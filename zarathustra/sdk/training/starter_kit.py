"""The starter kit that `project pull` adds to a project's files: a training script, a notebook, a brief and a table."""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from zarathustra.chain.block_time import fetch_block_seconds
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.contract_releases import Release
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.stored import StoredProject
from zarathustra.core.competition import Competition, Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import ETH, Token
from zarathustra.core.formatting.dates import LAST_SECOND, format_date
from zarathustra.core.project import ProjectStatus, RewardRule
from zarathustra.core.types import Micro, ProjectId, Wei
from zarathustra.files.reading import read_file
from zarathustra.files.saved_folders import SUBMIT_MODULE, explain_unusable_folder
from zarathustra.files.user_files import write_file
from zarathustra.formats.archives import iter_members
from zarathustra.formats.cap_texts import describe_cap
from zarathustra.formats.gain_texts import describe_cumulative_pay, write_goal_invitation
from zarathustra.formats.hosted_rows import HostedRows
from zarathustra.formats.measures import Ceilings, Measure
from zarathustra.formats.metadata import MAX_BYTES as MAX_METADATA_BYTES
from zarathustra.formats.metadata import MODEL_SOURCE, Metadata
from zarathustra.formats.metrics import METRICS
from zarathustra.formats.packages.contents import Packages
from zarathustra.formats.preprocessing.attachments import DATA_ARCHIVE, IMAGE_ARCHIVE
from zarathustra.formats.source_checks import check_encoding
from zarathustra.formats.spec import ProjectSpec
from zarathustra.formats.text_tasks import has_text_tasks
from zarathustra.kinds.predictions.description import DATA_FOLDER, describe_folder
from zarathustra.kinds.registry import find_guide
from zarathustra.kinds.scripts import build_training_files
from zarathustra.legacy.competitions.texts import describe_weaker_rules
from zarathustra.sdk.competitions.entrant.relayer_views import has_capable_relayer
from zarathustra.sdk.competitions.leaderboard_rows import fetch_leaderboard_files
from zarathustra.sdk.competitions.prizes import fetch_prize_terms
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.relayers import fetch_deadline_margin
from zarathustra.sdk.projects.champion_records import fetch_champion_record
from zarathustra.sdk.projects.champions import select_champion
from zarathustra.sdk.projects.download import fetch_artefacts, fetch_spec, name_files
from zarathustra.sdk.projects.engines import describe_engine_warning
from zarathustra.sdk.projects.folder import (
    DATA,
    EVALUATOR,
    METADATA,
    PYTHON_EVALUATOR,
    build_data_files,
    require_empty,
    write_folder,
)
from zarathustra.sdk.projects.packed_code import (
    check_pulled_code,
    describe_environment,
    find_packages,
    unpack,
    write_brief_section,
)
from zarathustra.sdk.projects.pulled_folder import is_pulled, record_pull, update_folder
from zarathustra.sdk.projects.quotes import fetch_best_offer
from zarathustra.sdk.projects.scoring import is_in_competition
from zarathustra.sdk.projects.tokenizer_files import build_tokenizer_files
from zarathustra.sdk.projects.win_notes import write_notes_file
from zarathustra.sdk.submissions.retrying import Notice, Notify, build_warning, log_notice
from zarathustra.sdk.training.all_rows import describe_pull, download_hosted_rows
from zarathustra.starter_kit.brief import (
    BRIEF,
    Brief,
    write_brief,
    write_competition_invitation,
    write_invitation,
)
from zarathustra.starter_kit.prize import Prize, describe_guarantee

CHOSEN_CHAMPION: Final = (
    "\n**This folder has the weights of submission {index}.** The scores above are the present champion's.\n"
)
COLLAPSED_CHAMPION: Final = (
    "\n**The champion has collapsed in later tests.** To start from a better model, pull with `--champion {index}`.\n"
)
UNUSABLE_FOLDER: Final = f"\n**The folder of `save_pretrained` does not hold this whole model.** {SUBMIT_MODULE}.\n"
TEXT_ADVICE: Final = """\
Operators score the answers that the model writes with greedy decoding. `zarathustra.generate_tasks(".", 2000)` returns
fresh rows of text from the sandbox, for TRL's `SFTTrainer`. Pass it the project's tokenizer, whose end token may differ
from the base model's: `processing_class=AutoTokenizer.from_pretrained(".")`. If `evaluator.py` has a function `reward`,
you can give it to `GRPOTrainer`. **That runs the owner's code with all your rights, so read the file first.**

"""
ANY_PATH: Final = re.compile("(.+)")
IMAGE_PATH: Final = re.compile(r"train/([^/]+/[0-9]+\.(png|jpg))")  # the owner could add any other file to the archive


async def pull_project(
    reader: Reader,
    project_id: ProjectId,
    folder: Path,
    notify: Notify = log_notice,
    *,
    champion: int | None = None,
    all_rows: bool = False,
) -> list[Path]:
    """Download a project and its starter kit into a new or empty folder, and return the paths of the files.

    In a folder to which this continuous project was pulled before, it updates the champion and the brief. With
    `all_rows`, it also downloads a competition's hosted training rows, and only those if the folder has the rest.
    Raises Invalid(FILE_EXISTS) if any other folder is not empty, and Retry(UNAVAILABLE) if a file cannot be fetched.
    """

    def report(text: str) -> None:
        notify(Notice("training rows", text, is_warning=True))  # standard output lists the files

    spec = await _find_pulled_spec(reader, project_id, folder) if all_rows else None
    spec, written = (spec, []) if spec else await _pull_files(reader, project_id, folder, notify, champion)
    hosted = _find_hosted_rows(spec)
    if hosted and all_rows:
        written.append(await download_hosted_rows(folder, spec.metadata, reader.network, report))
    elif hosted:
        report(f"The folder has only a sample. {describe_pull(hosted)}")
    elif all_rows:
        report("The host's server has no further rows, so the folder has all of them.")
    return written


def _find_hosted_rows(spec: ProjectSpec) -> HostedRows | None:
    with suppress(Invalid):  # a project with malformed metadata can still be pulled
        return spec.metadata.dataset.hosted
    return None


async def _find_pulled_spec(reader: Reader, project_id: ProjectId, folder: Path) -> ProjectSpec | None:
    """Return the latest metadata of a project with hosted rows, if a complete pull has put it into this folder."""
    if not is_pulled(folder):
        return None
    spec = await fetch_spec(reader, project_id, "evaluator", "metadata")
    with suppress(Invalid):
        saved = ProjectSpec(metadata=read_file(folder / METADATA, max_bytes=MAX_METADATA_BYTES))
        if (hosted := _find_hosted_rows(spec)) and hosted == _find_hosted_rows(saved):
            return spec
    return None


async def _pull_files(
    reader: Reader, project_id: ProjectId, folder: Path, notify: Notify, champion: int | None
) -> tuple[ProjectSpec, list[Path]]:
    is_update = is_pulled(folder) and not await is_in_competition(reader, project_id)
    if not is_update:
        require_empty(folder)
    index, review = await select_champion(reader, project_id, champion)
    record = await fetch_champion_record(reader, project_id, index)
    artefacts = await fetch_artefacts(reader, project_id, champion=index)
    spec, contents = artefacts.spec, name_files(artefacts)
    kit = await build_starter_kit(reader, project_id, spec, artefacts.data)
    if spec.has_python_evaluator:
        contents[PYTHON_EVALUATOR] = contents.pop(EVALUATOR)
    if spec.prediction_files:
        contents.pop(DATA, None)  # its targets are dummies
    packages = find_packages(artefacts.evaluator, artefacts.data)
    _warn_of_hidden_code(contents, packages, notify)
    contents |= kit
    contents |= build_tokenizer_files(artefacts.evaluator, artefacts.data)
    contents |= await fetch_leaderboard_files(reader, project_id, spec)
    additions = [describe_saving(spec, artefacts.base)]
    if champion is not None:
        additions.append(CHOSEN_CHAMPION.format(index=index))
    if review.has_collapsed:
        additions.append(COLLAPSED_CHAMPION.format(index=review.fallback))
    if packages:
        additions.append(write_brief_section(packages))
    if BRIEF in contents:
        contents[BRIEF] += "".join(additions).encode()
    written = update_folder(folder, record, contents) if is_update else _write_new_folder(folder, contents)
    if packages:
        written += unpack(packages, folder)
    if not spec.is_competition:
        record_pull(folder, record, contents)
        written += await write_notes_file(reader, project_id, folder)
    return spec, written


def _advise_training(evaluator: bytes) -> str:
    return TEXT_ADVICE if has_text_tasks(evaluator) else describe_environment(evaluator)


def _warn_of_hidden_code(contents: Mapping[str, bytes], packages: Packages | None, notify: Notify) -> None:
    warnings = check_pulled_code(packages) if packages else []
    for name in (MODEL_SOURCE, PYTHON_EVALUATOR):
        warnings += check_encoding(name, contents.get(name, b"").decode(errors="replace"))
    for warning in warnings:
        notify(build_warning(warning))


def describe_saving(spec: ProjectSpec, base: bytes) -> str:
    """Return the brief's warning if a saved folder cannot be submitted, or else ""."""
    return UNUSABLE_FOLDER if spec.has_own_module and explain_unusable_folder(spec.fixed_architecture, base) else ""


def _write_new_folder(folder: Path, contents: dict[str, bytes]) -> list[Path]:
    # This archive is not kept, so it goes first: a folder with only part of the data must not look complete.
    data = _unpack(contents.pop(DATA_ARCHIVE, b""), folder / DATA_FOLDER, ANY_PATH)
    written = write_folder(folder, contents)
    return [*written, *data, *_unpack(contents.get(IMAGE_ARCHIVE, b""), folder / "train", IMAGE_PATH)]


def _unpack(archive: bytes, folder: Path, pattern: re.Pattern[str]) -> list[Path]:
    """Write the files whose path matches, under the name in its first group. Return the folder if there were any."""
    for name, file in iter_members(archive) if archive else ():
        if match := pattern.fullmatch(name):
            write_file(folder / match[1], file)
    return [folder] if folder.is_dir() else []


async def build_starter_kit(
    reader: Reader, project_id: ProjectId, spec: ProjectSpec, data: bytes
) -> Mapping[str, bytes]:
    """Return the starter kit's files by name, or an empty mapping if the project's files are invalid."""
    project = await reader.market.fetch_stored_project(project_id)
    try:
        about, measure = spec.metadata, spec.measure
        training = build_training_files(project_id, spec)
    except Invalid:
        return {}
    offer = await fetch_best_offer(reader, project_id, measure)
    obstacle, token = offer.obstacle, await reader.tokens.fetch(project.token)
    head, block_seconds = await fetch_head(reader.rpc), await fetch_block_seconds(reader.rpc)
    closes_s = head.timestamp_s + (project.open_until - head.number) * block_seconds
    brief = replace(
        _build_brief(project_id, project, about, measure, token, offer.reward),
        is_private=reader.network.is_private,
        chain_id=reader.deployment.chain_id,
        has_own_module=spec.has_own_module,
        base_model=spec.pinned_model.base.name if spec.pinned_model else "",
        max_rank=spec.pinned_model.rank if spec.pinned_model else 0,
        training_advice=_advise_training(spec.get_file("evaluator")),
        inputs={item.id: item.shape for item in spec.architecture.inputs},
        outputs=dict(zip(spec.architecture.outputs, spec.architecture.output_shapes, strict=True)),
        block_seconds=block_seconds,
        closes_at=datetime.fromtimestamp(min(closes_s, LAST_SECOND), UTC),
    )
    if measure.goal is not None:
        brief = replace(brief, rounds=(await reader.market.fetch_project(project_id)).params.rounds)
    if spec.has_open_architecture:
        limits = spec.open_architecture
        brief = replace(brief, ceilings=Ceilings(limits.max_bytes, limits.max_work), guide=find_guide(spec.attachments))
    if (setup := spec.prediction_files) and measure.metric in METRICS:
        brief = replace(brief, predictions=describe_folder(setup, METRICS[measure.metric]))
    if not spec.is_competition:
        is_gated = await reader.market.find_gate(project_id) is not None
        brief = replace(brief, is_gated=is_gated, is_sealed=await reader.market.fetch_is_sealed(project_id))
    else:
        competition = await reader.holdout.fetch_competition(project_id)
        periods = await reader.holdout.fetch_periods(project_id) if competition.deadline else None
        prize = replace((await fetch_prize_terms(reader, project_id)).prize, measure=measure)
        release = reader.network.deployment.get_release(project_id)
        if competition.deadline and competition.has_check:  # relayers serve no earlier kind
            brief = replace(brief, deadline_margin=await fetch_deadline_margin(reader.network))
        brief = replace(_add_competition(brief, competition, prize, release), periods=periods)
        brief = replace(
            brief,
            has_relayer=await has_capable_relayer(reader, project_id),
            has_release_key=about.release_key is not None,
            counts_best=about.counts_best,
            released_by=about.released_by,
            host_grades=about.host_grades,
            dataset=about.dataset,
            leaderboard_rows=about.leaderboard.rows if about.leaderboard else 0,
            counted_labels=_find_counted_labels(spec),
        )
        if project.status is ProjectStatus.BASELINE:  # unlike a submission, an entry need not wait for that score
            obstacle = ""
        obstacle = _explain_closed_registration(competition) or obstacle
    if obstacle:
        brief = replace(brief, invitation=f"Nothing can be won now: {obstacle}.")
    elif warning := describe_engine_warning(spec):
        brief = replace(brief, invitation=f"{brief.invitation} Warning: {warning}")
    return {**training, BRIEF: write_brief(brief), **build_data_files(spec, data)}


def _find_counted_labels(spec: ProjectSpec) -> Sequence[int]:
    with suppress(Invalid):
        return spec.evaluator.goals[0].labels or ()
    return ()


def _build_brief(
    project_id: ProjectId, project: StoredProject, about: Metadata, measure: Measure, token: Token, best_reward: Wei
) -> Brief:
    reward, is_fixed = token.format(best_reward), project.reward_rule is RewardRule.FIXED
    is_scored = project.status is not ProjectStatus.BASELINE
    score = project.champion_score
    if measure.goal is None:
        invitation = write_invitation(score, project.min_gain, reward, is_fixed=is_fixed, measure=measure)
    else:
        invitation = write_goal_invitation(measure, score, project, token, project.ledger)
    return Brief(
        project_id=project_id,
        invitation=invitation,
        title=about.title,
        description=about.description,
        measure=measure,
        champion_score=measure.format_score(project.champion_score) if is_scored else "is being scored",
        min_gain=measure.format_gain(project.min_gain, score if is_scored else None),
        worse_tolerance=measure.format_gain(
            project.worse_tolerance, score - project.worse_tolerance if is_scored else None
        ),
        is_fixed_reward=is_fixed,
        cap=f"{describe_cumulative_pay(measure, project, project.ledger)} {describe_cap(project, token)}".strip(),
        bond=token.format(project.bond),
        fee=token.format(project.fee),
        owner_pays_misses=project.owner_pays_misses,
        open_until=project.open_until,
        dispute_blocks=project.dispute_blocks,
        has_winner=project.champion_index != 0,
        licence=about.licence,
        token_address="" if token == ETH else format_address(token.address),
    )


def _add_competition(brief: Brief, competition: Competition, prize: Prize, release: Release) -> Brief:
    total, details = prize.format_amount(prize.total), competition.details
    if competition.phase is Phase.NONE or competition.phase.is_over:
        promise = ""
    elif competition.has_check:
        guaranteed = prize.format_amount(details.guaranteed) if details.guaranteed else None
        promise = describe_guarantee(guaranteed, format_date(details.cancel_until))
    else:
        promise = describe_weaker_rules(release)
    invitation = write_competition_invitation(
        prize.measure, Micro(prize.min_gain), total, deadline=competition.deadline - brief.deadline_margin, prize=prize
    )
    return replace(
        brief,
        invitation=invitation,
        deadline=competition.deadline,
        prize=prize,
        promise=promise,
        has_check=competition.has_check,
        slots=competition.slots,
    )


def _explain_closed_registration(competition: Competition) -> str:
    """Return why a competition accepts no new models, or an empty string if it still accepts them."""
    if competition.phase is Phase.NONE:
        return "the host has not opened the competition"
    if competition.phase.is_over:
        return "the competition is over"
    is_open = competition.phase is Phase.REGISTRATION
    return "" if is_open else f"registration closed on {format_date(competition.deadline)}"
