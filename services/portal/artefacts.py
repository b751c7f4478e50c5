"""Fetches what projects and verdicts name: small files on IPFS that nobody has checked, and tokens' names."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final, NamedTuple

import msgspec
from sqlalchemy import and_, delete, insert, select, tuple_

from services.portal.projection.database import Database
from services.portal.projection.tables import (
    ARCHITECTURE,
    EVALUATOR,
    METADATA,
    NAMES,
    OPEN_TERMS,
    PREPROCESSING,
    REPORT,
    TOKEN,
    files,
)
from services.portal.schemas import About, ParametersForm
from services.portal.tokens import fetch_token
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.core.errors import Invalid, Retry
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES, MAX_EVALUATOR_BYTES, MAX_REPORT_BYTES
from zarathustra.formats.metadata import MAX_BYTES, parse_metadata
from zarathustra.formats.open_architecture import (
    OpenArchitecture,
    is_open_architecture,
    parse_any_architecture,
    parse_open_architecture,
)
from zarathustra.formats.parameters import compute_max_parameters_bytes
from zarathustra.formats.preprocessing import TextPreprocessing, parse_preprocessing
from zarathustra.formats.strict_json import parse_object
from zarathustra.kit.measures import Ceilings, describe_evaluator
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.runtime.stopping import pause
from zarathustra.store.cid import parse_cid
from zarathustra.store.port import ArtefactReader

POLL_SECONDS: Final = 2.0
PATIENCE_SECONDS: Final = 300.0  # before a file that no node served is asked for again; doubles each time
MAX_DOUBLINGS: Final = 8  # up to 21 hours
MAX_TOGETHER: Final = 32  # small files at one time; one that nobody serves takes ten seconds
FILE_SECONDS: Final = 30.0  # the next files wait for all of these, and one that comes a little at a time takes minutes
MAX_PREPROCESSING_BYTES: Final = 1024 * 1024  # at the format's own limit, an attacker's files could fill 512 MB at once

Find = Callable[[str], Awaitable[object]]
"""Fetch what a name stands for. Raises Invalid for what is refused for good, and Retry."""


class Wanted(NamedTuple):
    """A file or a token that the database lacks."""

    kind: str
    cid: str


class Failures(NamedTuple):
    """How often no node served a file, and when it is asked for again."""

    tries: int = 0
    next_try: float = 0.0


def build_finders(artefacts: ArtefactReader, rpc: Rpc | None) -> Mapping[str, Find]:
    """Build what fetches each kind. Without a chain node, tokens stay unnamed."""

    def read(max_bytes: int, describe: Callable[[bytes], object]) -> Find:
        async def find(cid: str) -> object:
            return describe(await artefacts.fetch(cid, max_bytes=max_bytes))

        return find

    finders = {
        METADATA: read(MAX_BYTES, describe_metadata),
        ARCHITECTURE: read(MAX_ARCHITECTURE_BYTES, describe_architecture),
        OPEN_TERMS: read(MAX_ARCHITECTURE_BYTES, find_open_terms),
        EVALUATOR: read(MAX_EVALUATOR_BYTES, describe_evaluator),
        PREPROCESSING: read(MAX_PREPROCESSING_BYTES, find_target_scale),
        REPORT: read(MAX_REPORT_BYTES, find_reason),
    }
    return finders if rpc is None else {**finders, TOKEN: partial(fetch_token, rpc)}


def describe_metadata(raw: bytes) -> About:
    found = parse_metadata(raw)
    links = dict(found.links or {})
    preprocessing_cid = None
    with suppress(Invalid):
        preprocessing_cid = parse_cid(found.preprocessing_cid or "").cid
    return About(found.title, found.description, found.licence, found.tags, links, found.drop_box, preprocessing_cid)


def find_target_scale(raw: bytes) -> float | None:
    """Return what a preprocessing file divides the target by; None for a text, which has no target."""
    found = parse_preprocessing(raw)
    return None if isinstance(found, TextPreprocessing) else found.target.scale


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
    return replace(
        form, tensors={name: spec.shape for name, spec in found.tensors.items()}, parameters=found.parameters
    )


def find_open_terms(raw: bytes) -> tuple[Ceilings, float] | None:
    """Return an open architecture's ceilings and the scale of its first output; None for a fixed architecture."""
    if not is_open_architecture(raw):
        return None
    found = parse_open_architecture(raw)
    return Ceilings(found.max_bytes, found.max_work), found.output_specs[0].scale


def find_reason(raw: bytes) -> str:
    """Return the code of the reason why a report has no scores."""
    return str(parse_object(raw, max_bytes=MAX_REPORT_BYTES).get("reason", ""))


def _build_row(wanted: Wanted, document: bytes) -> dict[str, object]:
    """Return a row of `files`. Metadata links to one more file, which is missing from then on."""
    fields = msgspec.json.decode(document) if wanted.kind == METADATA else None
    linked = fields["preprocessing_cid"] if isinstance(fields, dict) else None
    return {**wanted._asdict(), "document": document, "preprocessing_cid": linked}


class FileKeeper:
    """Keeps in the database what files and tokens say. What is refused is never asked for again."""

    def __init__(
        self, database: Database, finders: Mapping[str, Find], runtime: Runtime, *, announce: Callable[[], None]
    ) -> None:
        self._database = database
        self._finders = finders
        self._runtime = runtime
        self._announce = announce
        self._failures: dict[Wanted, Failures] = {}  # of what is missing: each cost a project or a transaction

    async def run(self, stop: asyncio.Event) -> None:
        """Fetch what is missing until stopped: a job of the service."""
        while not stop.is_set():
            try:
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
        """Return what to ask for now, new names first: a thousand files that nobody serves must not hide another."""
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
        """Return the document to keep: `null` for what is refused; None if no node serves it now."""
        try:
            async with asyncio.timeout(FILE_SECONDS):
                return msgspec.json.encode(await self._finders[wanted.kind](wanted.cid))
        except Invalid as error:
            self._runtime.log.info("File refused", **wanted._asdict(), reason=error.reason.code)
            return b"null"
        except (Retry, TimeoutError):
            tries = self._failures[wanted].tries
            delay = PATIENCE_SECONDS * 2 ** min(tries, MAX_DOUBLINGS)
            self._failures[wanted] = Failures(tries + 1, asyncio.get_running_loop().time() + delay)
            return None
