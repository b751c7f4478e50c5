"""Starts a module's competition from the winner of an earlier one, and finds the rows that are public since."""

import warnings
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from zarathustra.authoring.competitions.finished_round import FinishedRound, fetch_finished_round
from zarathustra.authoring.module_competitions.options import ModuleOptions
from zarathustra.authoring.module_competitions.row_files import RowFiles
from zarathustra.converters.modules import load_weights
from zarathustra.converters.modules.loading import list_differences
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.project import MAX_PROJECT
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.datasets.arrays import Arrays, hash_rows
from zarathustra.drafting.options import Options
from zarathustra.drafting.row_identity import RepeatFinder
from zarathustra.files.arrays import map_array_file
from zarathustra.files.user_files import write_file
from zarathustra.formats.hosted_rows import ROW_HASH_BYTES
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.metadata import Metadata
from zarathustra.formats.metrics import MEAN_ACCURACY
from zarathustra.sdk.network.client import OpenReader, Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.download import fetch_referenced_file, fetch_spec
from zarathustra.sdk.projects.hosted_files import open_hosted_folder
from zarathustra.sdk.projects.scoring import fetch_test_set
from zarathustra.telemetry.user_warnings import warn_user

CHECK_YOURSELF: Final = "Check yourself that no test row is among them."


@dataclass(frozen=True)
class RowHashes:
    """A file with the digest of these columns of each row that a round's owner hosts."""

    path: Path
    columns: Sequence[str]

    def __iter__(self) -> Iterator[bytes]:
        with self.path.open("rb") as file:
            while digest := file.read(ROW_HASH_BYTES):
                yield digest


@dataclass(frozen=True)
class PublicRows:
    """A round's public data files on disk, which are none if they are unavailable, and its hosted rows' hashes."""

    paths: Sequence[Path] = ()
    has_hosted_rows: bool = False
    hashes: RowHashes | None = None


@dataclass(frozen=True)
class History:
    """The last round without its data, and the public rows of each round by its number. None are in memory."""

    last: FinishedRound
    rounds: Mapping[int, PublicRows] = field(default_factory=dict)


async def fetch_history(after: int, network: Network | None, connect: OpenReader, workspace: Path) -> History:
    """Download the competition `after`, and the rows of the rounds before it. Raises Invalid unless it is over."""
    if type(after) is bool or not isinstance(after, int) or not 0 < after <= MAX_PROJECT:
        raise Invalid(Reason.BAD_ARGUMENT, f"`after` must be the number of a competition, not {after!r}")
    if network is None:
        raise Invalid(Reason.BAD_SETTING, "a next round needs a network: run `zarathustra config init`")
    async with connect(network) as reader:
        last = await fetch_finished_round(reader, ProjectId(after))
        if not last.artefacts.spec.has_own_module:
            raise Invalid(Reason.BAD_ARGUMENT, f"competition {after} was not created from a module")
        rounds: dict[int, PublicRows] = {}
        rounds[after], earlier = await _fetch_rows(reader, ProjectId(after), workspace, last.test_set)
        last = replace(last, artefacts=replace(last.artefacts, data=b""), test_set=b"")
        while earlier is not None and earlier not in rounds:
            number = ProjectId(earlier)
            try:
                rounds[number], earlier = await _fetch_rows(reader, number, workspace)
            except ZarathustraError:  # nothing forces operators to keep old files, so the owner may accept this
                rounds[number] = PublicRows()
    return History(last, rounds)


async def _fetch_rows(
    reader: Reader, project_id: ProjectId, workspace: Path, test_set: bytes = b""
) -> tuple[PublicRows, int | None]:
    """Save a finished competition's public data files, and return them with its predecessor."""
    spec, folder = await fetch_spec(reader, project_id, "evaluator", "metadata"), workspace / str(project_id)
    about, competition = spec.metadata, await reader.holdout.fetch_competition(project_id)
    if competition.has_data and not competition.is_released:  # its test set has failed the check, but may be public
        return PublicRows(), about.predecessor
    paths = [write_file(folder / "training", await fetch_referenced_file(reader, spec.get_file("evaluator")))]
    if competition.is_released:  # if nobody has entered, the test rows are still secret, and can be used again
        paths.append(write_file(folder / "test", test_set or await fetch_test_set(reader, project_id)))
    if split := about.leaderboard:
        inputs = await reader.artefacts.fetch(split.inputs, max_bytes=MAX_PARAMETERS_BYTES)
        paths.append(write_file(folder / "leaderboard", inputs))
    has_hosted_rows = about.dataset.hosted is not None
    hashes = await _fetch_hashes(project_id, about, reader.network, folder) if has_hosted_rows else None
    return PublicRows(paths, has_hosted_rows, hashes), about.predecessor


async def _fetch_hashes(project_id: ProjectId, about: Metadata, network: Network, folder: Path) -> RowHashes | None:
    try:
        async with open_hosted_folder(about, network) as hosted:
            warn_user(
                f"To find repeated rows, the hashes of the hosted rows of competition {project_id} are downloaded from "
                f"{hosted.index_url.host}. That server sees your IP address."
            )
            index, _ = await hosted.fetch_index()
            return RowHashes(await hosted.download(index.hashes, folder), index.hashed_columns)
    except ZarathustraError:  # the owner may have withdrawn them
        return None


def continue_round(last: FinishedRound, own: ModuleOptions, options: Options) -> tuple[ModuleOptions, Options]:
    """Load the last round's best model into the owner's module, and fill in the options that were left out."""
    files, spec = last.artefacts, last.artefacts.spec
    about, (goal,) = spec.metadata, spec.evaluator.goals
    scale, is_same_metric = goal.own_scale, own.loss is None and options.metric is None
    if scale and is_same_metric:
        raise Invalid(Reason.BAD_SETTING, f"pass `loss` again, because the code of competition {own.after} never runs")
    try:
        with warnings.catch_warnings(action="ignore", category=UserWarning):  # `check_same_function` reports them
            load_weights(own.module, files.architecture, files.parameters, files.base)
    except Invalid as error:
        why = f"the best model of competition {own.after} does not fit: {error.message}"
        raise Invalid(error.reason, why, **error.details) from error

    if is_same_metric:
        positive = str(goal.positive_class) if goal.definition.needs_positive_class else None
        is_mean_accuracy = goal.has_tags and goal.metric == "accuracy"  # for tags, that name means subset accuracy
        metric = MEAN_ACCURACY if is_mean_accuracy else goal.definition.option
        options = replace(options, metric=metric, positive_class=options.positive_class or positive)
        labels = own.labels or about.dataset.labels or None
        own = replace(own, inherits_metric=True, labels=labels)
    elif scale and own.loss is not None and own.name in (None, scale.name) and own.higher_is_better is None:
        best = scale.best if own.best is None else own.best
        own = replace(own, name=scale.name, higher_is_better=scale.scale < 0, best=best)
    if own.loss is None and own.ignore_index is None:
        own = replace(own, ignore_index=goal.ignored)
    if own.ordered is None and not options.group:
        own = replace(own, ordered=about.dataset.ordered)
    if options.target is None and about.dataset.targets:
        target, *others = about.dataset.targets
        options = replace(options, target=target, other_targets=others, weight=options.weight or spec.evaluator.weight)
    tokenizer = Path(about.dataset.tokenizer) if about.dataset.tokenizer else None
    options = replace(
        options, licence=options.licence or about.licence or None, tokenizer=options.tokenizer or tokenizer
    )
    classes = own.classes or about.dataset.classes
    return replace(own, classes=classes, description=own.description or about.description), options


def check_same_function(last: FinishedRound, own: ModuleOptions) -> list[Finding]:
    """Compare the module, which has the last round's weights, with that round's model."""
    files = last.artefacts
    differences = list_differences(own.module, files.spec.fixed_architecture, files.parameters, files.base)
    message = (
        f"Your module has other code or settings than that of competition {own.after}, so the baseline can be much "
        "worse than its winner, and you would pay for that progress again."
    )
    return [
        Finding(Rule.CHANGED_MODULE, message, str(found)) if found.rule is Rule.OTHER_FUNCTION else found
        for found in differences
    ]


def compare_earlier_rounds(
    history: History, test: Arrays, repeats: RepeatFinder
) -> tuple[dict[str, RowFiles], list[Finding]]:
    """Show `repeats` the rows of earlier rounds. Return their inputs, and object to any that cannot be compared."""
    released, findings, inputs = {}, [], {name: test[name] for name in repeats.inputs}
    for number, public in history.rounds.items():
        origin = f"rows of competition {number}"
        if not public.paths:
            findings.append(_object_to_unavailable(origin))
            continue
        if not all(_has_columns(map_array_file(path), inputs) for path in public.paths):
            findings.append(_object_to_other_columns(origin))
            continue
        released[origin] = RowFiles(inputs, public.paths)
        for part in released[origin]:
            repeats.add_digests(origin, hash_rows(part, repeats.inputs), repeats.inputs)
        if public.hashes and all(name in test for name in public.hashes.columns):
            repeats.add_digests(origin, public.hashes, public.hashes.columns)
        elif public.hashes:
            findings.append(_object_to_other_columns(f"hosted {origin}"))
        elif public.has_hosted_rows:
            findings.append(_object_to_unavailable(f"hosted {origin}"))
    return released, findings


def _object_to_unavailable(origin: str) -> Finding:
    message = f"The {origin} are unavailable, so test rows that are public cannot be left out."
    remedy = "Try again later. If they are gone, check yourself that no test row is among them."
    return Finding(Rule.UNCOMPARED_ROUND, message, remedy, is_temporary=True)


def _object_to_other_columns(origin: str) -> Finding:
    message = f"The {origin} have other columns or shapes, so test rows that are public cannot be left out."
    return Finding(Rule.UNCOMPARED_ROUND, message, CHECK_YOURSELF, reason=Reason.BAD_DATA)


def _has_columns(rows: Arrays, expected: Arrays) -> bool:
    return all(name in rows and rows[name][:1].size == values[0].size for name, values in expected.items())
