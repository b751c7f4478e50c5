"""Background job that fetches the small, untrusted IPFS files of projects and verdicts, and token names."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple

import msgspec
from sqlalchemy import and_, delete, insert, select, tuple_

from services.portal.projection.database import Database
from services.portal.projection.metadata import build_about
from services.portal.projection.tables import (
    ANNOUNCEMENT,
    ARCHITECTURE,
    BASE,
    BOUND,
    DATA_FILES,
    EVALUATOR,
    EVALUATOR_FORMAT,
    EVALUATOR_SOURCE,
    GOAL_METRIC,
    METADATA,
    MODULE_SOURCE,
    NAMES,
    OPEN_TERMS,
    OWN_METRIC,
    PINNED_BASE,
    PREPROCESSING,
    PROBLEM,
    REPORT,
    STANDARD_ERROR,
    TOKEN,
    files,
)
from services.portal.schemas import About, DataFiles, ParametersForm
from services.portal.sources import fetch_module_source, find_evaluator_source
from services.portal.tokens import fetch_token
from zarathustra.chain.token_reader import TokenReader
from zarathustra.core.backoff import Backoff
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.language_model import find_pinned_model
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES, MAX_EVALUATOR_BYTES, MAX_REPORT_BYTES
from zarathustra.formats.measures import Ceilings, Measure, describe_evaluator
from zarathustra.formats.metadata import MAX_BYTES, parse_metadata
from zarathustra.formats.named_file import find_named_cid
from zarathustra.formats.open_architecture import (
    OpenArchitecture,
    parse_any_architecture,
)
from zarathustra.formats.parameters import compute_max_parameters_bytes
from zarathustra.formats.posts import MAX_ANNOUNCEMENT_BYTES, parse_announcement
from zarathustra.formats.preprocessing import PredictionFiles, TextPreprocessing, list_attachments, parse_preprocessing
from zarathustra.formats.report import find_confidence_bound, find_standard_error
from zarathustra.formats.spec import ProjectSpec, SpecFile, SpecFiles, count_parameters
from zarathustra.formats.strict_json import parse_object
from zarathustra.formats.versions import find_opt_in_format, has_goal
from zarathustra.kinds.registry import get_kind
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import pause
from zarathustra.store.port import ArtefactReader

POLL_SECONDS: Final = 2.0
PATIENCE_SECONDS: Final = 2.0  # backoff before an unavailable file is requested again; doubles each time
MAX_DELAY_SECONDS: Final = 18 * 3_600.0  # the first tries come soon, because a new file takes seconds to replicate
MAX_TOGETHER: Final = 32  # concurrent fetches; an unavailable file takes ten seconds
FILE_SECONDS: Final = 30.0  # per file; otherwise a slow source could delay the next batch for minutes
# Enough for a tokenizer. At the format's own limit, an attacker's files could fill 512 MB.
MAX_PREPROCESSING_BYTES: Final = 4 << 20
MAX_SPEC_BYTES: Final[Mapping[SpecFile, int]] = {
    "architecture": MAX_ARCHITECTURE_BYTES,
    "evaluator": MAX_EVALUATOR_BYTES,
    "preprocessing": MAX_PREPROCESSING_BYTES,
    "metadata": MAX_BYTES,
}

Find = Callable[[str], Awaitable[object]]
"""Fetch and parse a CID or token address. Raises Invalid for a permanent failure, and Retry for a temporary one."""


class Wanted(NamedTuple):
    """An IPFS file, or an ERC-20 token's symbol and decimals, that the portal still has to fetch."""

    kind: str
    cid: str


class Failures(NamedTuple):
    """The number of failed fetches of a file, and the time of the next attempt."""

    tries: int = 0
    next_try: float = 0.0


async def fetch_spec(artefacts: ArtefactReader, cids: Mapping[SpecFile, str]) -> ProjectSpec:
    """Download some of a project's files, within the portal's size limits. Raises Retry if one is unavailable."""
    found = SpecFiles()
    for name, cid in cids.items():
        found[name] = await artefacts.fetch(cid, max_bytes=MAX_SPEC_BYTES[name])
    return ProjectSpec(**found)


def build_finders(artefacts: ArtefactReader, tokens: TokenReader | None) -> Mapping[str, Find]:
    """Build the function that fetches and parses each kind of IPFS file.

    With `tokens`, the result also has a function that reads an ERC-20 token's symbol and decimals.
    """

    def build_fetcher(max_bytes: int, describe: Callable[[bytes], object]) -> Find:
        async def fetch_and_parse(cid: str) -> object:
            return describe(await artefacts.fetch(cid, max_bytes=max_bytes))

        return fetch_and_parse

    finders: dict[str, Find] = {
        METADATA: build_fetcher(MAX_BYTES, describe_metadata),
        ANNOUNCEMENT: build_fetcher(MAX_ANNOUNCEMENT_BYTES, parse_announcement),
        ARCHITECTURE: build_fetcher(MAX_ARCHITECTURE_BYTES, describe_architecture),
        OPEN_TERMS: build_fetcher(MAX_ARCHITECTURE_BYTES, find_open_terms),
        PINNED_BASE: build_fetcher(MAX_ARCHITECTURE_BYTES, find_base_name),
        BASE: build_fetcher(MAX_ARCHITECTURE_BYTES, find_named_cid),
        EVALUATOR: build_fetcher(MAX_EVALUATOR_BYTES, find_linear_metric),
        GOAL_METRIC: build_fetcher(MAX_EVALUATOR_BYTES, find_goal_metric),
        OWN_METRIC: build_fetcher(MAX_EVALUATOR_BYTES, find_own_metric),
        EVALUATOR_SOURCE: build_fetcher(MAX_EVALUATOR_BYTES, find_evaluator_source),
        EVALUATOR_FORMAT: build_fetcher(MAX_EVALUATOR_BYTES, find_opt_in_format),
        MODULE_SOURCE: partial(fetch_module_source, artefacts),
        PREPROCESSING: build_fetcher(MAX_PREPROCESSING_BYTES, find_target_scale),
        PROBLEM: build_fetcher(MAX_PREPROCESSING_BYTES, find_problem),
        DATA_FILES: build_fetcher(MAX_PREPROCESSING_BYTES, find_data_files),
        REPORT: build_fetcher(MAX_REPORT_BYTES, find_reason),
        BOUND: build_fetcher(MAX_REPORT_BYTES, find_confidence_bound),
        STANDARD_ERROR: build_fetcher(MAX_REPORT_BYTES, find_standard_error),
    }
    return finders if tokens is None else {**finders, TOKEN: partial(fetch_token, tokens)}


def describe_metadata(raw: bytes) -> About:
    return build_about(parse_metadata(raw))


def find_linear_metric(raw: bytes) -> Measure | None:
    """Return None for a project with a goal, whose scores an earlier portal on the same database would misread."""
    return None if has_goal(raw) else describe_evaluator(raw)


def find_goal_metric(raw: bytes) -> Measure | None:
    return describe_evaluator(raw) if has_goal(raw) else None


def find_own_metric(raw: bytes) -> Measure | None:
    return find_linear_metric(raw) if ProjectSpec(evaluator=raw).has_python_evaluator else None


def find_target_scale(raw: bytes) -> float | None:
    """Return the scale by which a preprocessing file divides the target column; None for text data."""
    found = parse_preprocessing(raw)
    return None if isinstance(found, TextPreprocessing) else found.target.scale


def find_problem(raw: bytes) -> str:
    """Return a Markdown sentence on what a model predicts, and from what; empty if there is no such model."""
    found = parse_preprocessing(raw)
    return get_kind(found).describe_problem()


def find_data_files(raw: bytes) -> DataFiles | None:
    """Return the further files that a preprocessing file names; None if it names none."""
    found = parse_preprocessing(raw)
    attachments: dict[str, str] = dict(list_attachments(found))
    if isinstance(found, PredictionFiles):
        return DataFiles(attachments, found.links, is_predictions=True)
    return DataFiles(attachments) if attachments else None


def describe_architecture(raw: bytes) -> ParametersForm:
    found = parse_any_architecture(raw)
    form = ParametersForm(
        max_bytes=compute_max_parameters_bytes(found),
        tensors={},
        inputs={item.id: item.shape for item in found.inputs},
        engine=found.engine,
        outputs=dict(zip(found.outputs, found.output_shapes, strict=True)),
    )
    if isinstance(found, OpenArchitecture):
        return replace(form, ops=tuple(sorted(found.ops)))
    if model := found.language:
        return replace(form, parameters=model.config.weights, base_model=model.base.name, max_rank=model.rank)
    return replace(
        form,
        tensors={name: spec.shape for name, spec in found.tensors.items()},
        parameters=count_parameters(found),
        is_state_dict=bool(found.weights),
    )


def find_base_name(raw: bytes) -> str | None:
    model = find_pinned_model(raw)
    return model.base.name if model else None


def find_open_terms(raw: bytes) -> tuple[Ceilings, float] | None:
    """Return a project's limits on model size and compute cost, and the scale factor of the model's first output.

    Only projects that accept any architecture have these limits. Returns None if the architecture is fixed.
    """
    spec = ProjectSpec(architecture=raw)
    if not spec.has_open_architecture:
        return None
    found = spec.open_architecture
    return Ceilings(found.max_bytes, found.max_work), found.output_specs[0].scale


def find_reason(raw: bytes) -> str:
    """Return the failure reason code in an evaluation report, or "" if it has none."""
    return str(parse_object(raw, max_bytes=MAX_REPORT_BYTES).get("reason", ""))


def _build_row(wanted: Wanted, document: bytes) -> dict[str, object]:
    """Build the row that stores a fetched document in the `files` table.

    The row for a project's metadata also holds the CIDs of the files that the portal has to fetch next.
    """
    fields = msgspec.json.decode(document) if wanted.kind == METADATA else None
    linked = {
        name: fields[name] if isinstance(fields, dict) else None for name in ("preprocessing_cid", "announcement_cid")
    }
    return {**wanted._asdict(), "document": document, **linked}


class FileFetcher:
    """Background job that fetches projects' IPFS files and ERC-20 token symbols, and stores them in the database.

    A file that turns out to be invalid is never fetched again.
    """

    def __init__(
        self, database: Database, finders: Mapping[str, Find], runtime: Runtime, *, announce: Callable[[], None]
    ) -> None:
        self._database = database
        self._finders = finders
        self._runtime = runtime
        self._announce = announce
        self._failures: dict[Wanted, Failures] = {}  # bounded, because each entry cost somebody a transaction

    async def run(self, stop: asyncio.Event, apply_denylist: Callable[[], Awaitable[bool]]) -> None:
        """Fetch missing files until stopped. The denylist is applied between batches, so that none can undo it."""
        while not stop.is_set():
            try:
                if await apply_denylist():
                    self._failures.clear()
                    self._announce()
                await self.fetch_missing()
            except Retry as error:
                self._runtime.log.warning("Files of projects wait", reason=error.reason.code, error=str(error))
            await pause(stop, POLL_SECONDS)

    async def fetch_missing(self) -> None:
        """Fetch some of the files that the database lacks. Raises Retry(DATABASE_UNREACHABLE)."""
        wanted = await self._list_missing()
        documents = await asyncio.gather(*map(self._fetch, wanted))
        found = [_build_row(one, text) for one, text in zip(wanted, documents, strict=True) if text]
        if found:
            async with self._database.write() as connection:
                is_found = tuple_(files.c.kind, files.c.cid).in_([(one["kind"], one["cid"]) for one in found])
                await connection.execute(delete(files).where(is_found))  # another portal may have been faster
                await connection.execute(insert(files), found)
            self._announce()

    async def _list_missing(self) -> Sequence[Wanted]:
        """Return the files to fetch now. New ones come first, so that unavailable files cannot starve them."""
        missing: list[Wanted] = []
        async with self._database.read() as connection:
            for kind in self._finders:
                column, known = NAMES[kind], select(files.c.cid).where(files.c.kind == kind)
                is_new = and_(column.is_not(None), column.not_in(known))
                names = await connection.scalars(select(column).distinct().where(is_new))
                missing += [Wanted(kind, name) for name in names]
        self._failures = {one: self._failures.get(one, Failures()) for one in missing}
        now = asyncio.get_running_loop().time()
        due = [one for one in missing if self._failures[one].next_try <= now]
        return sorted(due, key=self._failures.__getitem__)[:MAX_TOGETHER]

    async def _fetch(self, wanted: Wanted) -> bytes | None:
        """Return the document to store: JSON `null` for an invalid file, or None if the file is unavailable."""
        try:
            async with asyncio.timeout(FILE_SECONDS):
                return msgspec.json.encode(await self._finders[wanted.kind](wanted.cid))
        except (Invalid, Retry, TimeoutError) as error:
            if isinstance(error, Invalid) and error.reason is not Reason.TAKEN_DOWN:  # a takedown can be undone
                self._runtime.log.info("File refused", **wanted._asdict(), reason=error.reason.code)
                return b"null"
            tries = self._failures[wanted].tries
            delay = Backoff(PATIENCE_SECONDS, MAX_DELAY_SECONDS).compute_delay(tries + 1)
            self._failures[wanted] = Failures(tries + 1, asyncio.get_running_loop().time() + delay)
            return None
