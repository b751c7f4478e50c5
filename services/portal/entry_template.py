"""Tells a browser how to convert a competition's predictions. The portal never receives the predictions themselves."""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Final

import msgspec
from aiohttp import web

from services.portal.api.cache import SingleFlightCache
from services.portal.api.endpoints import read_request
from services.portal.api.responses import JSON, respond
from services.portal.artefacts import FILE_SECONDS, fetch_spec
from services.portal.projection.database import Database
from services.portal.projection.reads.queries import find_project
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.drafting.tensors import INPUT
from zarathustra.formats.entry_traits import PREDICTIONS
from zarathustra.formats.evaluators.data_set import DTYPES
from zarathustra.formats.open_architecture import MAX_OUTPUT
from zarathustra.formats.spec import ProjectSpec, SpecFile
from zarathustra.formats.tensor_file import find_shapes, read_tensors
from zarathustra.kinds.predictions.description import (
    choose_form,
    compute_max_distance,
    compute_min_size,
    describe_columns,
    list_classes,
)
from zarathustra.store.port import ArtefactReader

MAX_TEMPLATES: Final = 16  # cached; most have 40 kB, but an owner can make one of 4 MB
MAX_INPUT_BYTES: Final = 1 << 17  # three times the row numbers of the largest leaderboard that `project init` makes


class EntryTemplate(msgspec.Struct, frozen=True, rename="camel"):
    """The rules for a file of predictions, which must cover the first `rows` ids of the sample submission.

    `class_count` includes any spare number for unlisted classes. `columns` describes the file to a person, and
    `public_rows` are the leaderboard's row numbers. If the metric `is_ranked`, only the order of the numbers matters.
    Numbers that are further than `max_distance` from the sample's get a warning, as do those whose size is below
    `min_size` or far below the sample's.
    """

    id_columns: tuple[str, ...]
    targets: tuple[str, ...]
    classes: tuple[str, ...]
    class_count: int
    form: str
    top_k: int
    is_nonnegative: bool
    is_ranked: bool
    max_value: float
    max_distance: float | None
    min_size: float | None
    rows: int
    columns: str
    public_rows: list[int]


class EntryTemplates:
    """Serves each competition's `EntryTemplate` to the portal's own script."""

    def __init__(self, database: Database, artefacts: ArtefactReader) -> None:
        self._database = database
        self._artefacts = artefacts
        self._cache = SingleFlightCache[tuple[str, ...], bytes](MAX_TEMPLATES)

    def build_route(self) -> web.RouteDef:
        return web.get("/projects/{project}/entry-template.json", self.on_template)

    async def on_template(self, request: web.Request) -> web.Response:
        async with self._database.read() as connection:
            project = await find_project(connection, read_request(request, has_parts=False).get_number("project"))
        if not (project.entry is PREDICTIONS and project.about and (preprocessing := project.about.preprocessing_cid)):
            raise Invalid(Reason.NOT_FOUND, "the project takes no files of predictions")
        terms = project.terms
        cids: Mapping[SpecFile, str] = {
            "metadata": project.published_metadata_cid,
            "architecture": terms.architecture_cid,
            "evaluator": terms.evaluator_cid,
            "preprocessing": preprocessing,
        }
        return respond(request, await self._cache.get(tuple(cids.values()), partial(self._fetch, cids)), JSON)

    async def _fetch(self, cids: Mapping[SpecFile, str]) -> bytes:
        with suppress(TimeoutError):
            async with asyncio.timeout(FILE_SECONDS):
                spec = await fetch_spec(self._artefacts, cids)
                split = spec.metadata.leaderboard
                inputs = await self._artefacts.fetch(split.inputs, max_bytes=MAX_INPUT_BYTES) if split else b""
                return msgspec.json.encode(await asyncio.to_thread(build_template, spec, inputs))
        raise Retry(Reason.UNAVAILABLE, "the project's files took too long to fetch")


def build_template(spec: ProjectSpec, public_inputs: bytes) -> EntryTemplate:
    """Build the template from a competition's published files. Raises Invalid if they do not fit together."""
    declared, setup = spec.open_architecture, spec.prediction_files
    parsed, rows = spec.evaluator, declared.inputs[0].num_values
    if setup is None or parsed.holdout is None or not rows:
        raise Invalid(Reason.BAD_DATA, "the project takes no files of predictions")
    metric, public_rows = parsed.goals[0].definition, _read_row_numbers(public_inputs) if public_inputs else []
    # These rows' predictions go to a relayer unencrypted.
    if len(public_rows) > parsed.holdout.rows or not all(0 <= row < rows for row in public_rows):
        raise Invalid(Reason.BAD_DATA, "the project's leaderboard does not fit its test set")
    return EntryTemplate(
        id_columns=setup.id_columns,
        targets=setup.target_names,
        classes=tuple(list_classes(setup)),
        class_count=len(setup.target.classes),
        form=choose_form(setup, metric).name,
        top_k=metric.top_k,
        is_nonnegative=metric.needs_nonnegative_target,
        max_value=MAX_OUTPUT * declared.output_specs[0].scale,
        is_ranked=metric.uses_ranks,
        max_distance=compute_max_distance(metric, declared.output_specs[0].scale),
        min_size=compute_min_size(metric, declared.output_specs[0].scale),
        rows=rows,
        columns=describe_columns(setup, metric),
        public_rows=public_rows,
    )


def _read_row_numbers(inputs: bytes) -> list[int]:
    shape = find_shapes(inputs).get(INPUT, ())
    return list(read_tensors(inputs, {INPUT: shape}, DTYPES)[INPUT].ravel().tolist())
