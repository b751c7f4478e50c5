"""Refuses hidden rows whose labels the same account has made public, as a corrected table's new split would have.

Only published data is needed, so this also holds on another machine.
"""

from collections.abc import AsyncIterator, Mapping
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from typing import Final

from zarathustra.core.competition import Competition
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.limits import MAX_TEST_SET_BYTES
from zarathustra.core.types import Address, ProjectId
from zarathustra.datasets.class_folders import SPLIT_FILE
from zarathustra.drafting.row_identity import MIN_SHARE, measure_known_share
from zarathustra.files.arrays import decode_arrays
from zarathustra.files.reading import read_file
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.preprocessing import TEXT, Columns, PredictionFiles, TextPreprocessing
from zarathustra.formats.spec import ProjectSpec
from zarathustra.kinds.labelled_rows import decode_rows, decode_training_rows, list_labels, name_target
from zarathustra.kinds.text.competition import find_repeats
from zarathustra.sdk.competitions.host.hosting import find_test_set_copy
from zarathustra.sdk.competitions.leaderboard_rows import append_leaderboard_rows
from zarathustra.sdk.competitions.test_set_copies import compute_seal
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.download import fetch_referenced_file, fetch_spec
from zarathustra.sdk.projects.folder import list_split_tables, locate_test_set
from zarathustra.sdk.projects.predecessor import is_open
from zarathustra.sdk.projects.scoring import fetch_test_set

TRAINING, RELEASED, SEALED = "public rows", "released test set", "test set, which its release will publish"
NEW_ROWS: Final = "Hide rows that were never public."


class PublicRowsCheck:
    """Compares a new competition's test set with the rows of its owner's other projects."""

    def __init__(self, reader: Reader, folder: Path, artefacts: Artefacts, test_set: bytes) -> None:
        self._reader, self._folder, self._spec = reader, folder, artefacts.spec
        self._arrays = decode_arrays(test_set)
        self._files = artefacts.attachments

    @cached_property
    def _rows(self) -> Columns:
        return decode_rows(self._spec, self._arrays, self._files)

    async def run(self, owner: Address) -> list[Finding]:
        """Object to hidden rows that are public, and to an open project whose files cannot be downloaded."""
        owned, head = await self._reader.market.fetch_projects_of(owner), await self._reader.tasks.fetch_block_number()
        findings = []
        for project_id, stored in owned.items():
            try:
                findings += await self._find_public_rows(project_id)
            except ZarathustraError as error:
                # Operators keep no closed project's files for ever.
                rule = Rule.UNCOMPARED_PROJECT if is_open(stored, head) else Rule.INCOMPARABLE_PROJECT
                problem = f"The hidden rows could not be compared with those of your project {project_id}"
                message = f"{problem}: {error.explain()}."
                findings.append(Finding(rule, message, reason=error.reason, is_temporary=isinstance(error, Retry)))
        return findings

    async def _find_public_rows(self, project_id: ProjectId) -> list[Finding]:
        spec = await fetch_spec(self._reader, project_id)
        if spec.has_python_evaluator or (spec.preprocessing is None) != (self._spec.preprocessing is None):
            return []
        fetch = self._reader.artefacts.fetch
        linked = spec.attachments if isinstance(spec.preprocessing, PredictionFiles) else {}
        files = {name: await fetch(cid, max_bytes=MAX_PARAMETERS_BYTES) for name, cid in linked.items()}
        competition = await self._reader.holdout.fetch_competition(project_id) if spec.is_competition else None
        async for part, content in self._iter_data_sets(project_id, spec, competition):
            if share := self._measure(spec, part, content, files):
                where = f"At least {share:.0%} of the hidden rows are also in your project {project_id}'s {part}"
                advice = self._advise(project_id, spec, competition, part)
                return [Finding(Rule.PUBLIC_TEST_ROWS, f"{where}, so entrants can look up their labels.", advice)]
        return []

    async def _iter_data_sets(
        self, project_id: ProjectId, spec: ProjectSpec, competition: Competition | None
    ) -> AsyncIterator[tuple[str, bytes]]:
        """Yield a project's data sets that are public, or will be."""
        reader = self._reader
        if not (training := await fetch_referenced_file(reader, spec.get_file("evaluator"))):
            return
        if competition is None:
            yield TRAINING, training
            return
        test_set = find_test_set_copy(competition.seal)
        if competition.is_released:
            yield RELEASED, test_set or await fetch_test_set(reader, project_id)
            training = await append_leaderboard_rows(reader, project_id, training)
        yield TRAINING, training
        if test_set and not (competition.is_released or competition.phase.is_over):
            yield SEALED, test_set

    def _measure(self, spec: ProjectSpec, part: str, content: bytes, files: Mapping[str, bytes]) -> float:
        arrays = decode_arrays(content)
        are_texts = [isinstance(one.preprocessing, TextPreprocessing) for one in (spec, self._spec)]
        if any(are_texts):
            share = float(find_repeats(arrays[TEXT], self._arrays[TEXT]).mean()) if all(are_texts) else 0.0
            return share if share >= MIN_SHARE else 0.0
        known = (decode_training_rows if part == TRAINING else decode_rows)(spec, arrays, files)
        return measure_known_share(self._rows, known, target=name_target(self._spec), labels=list_labels(self._spec))

    def _advise(self, project_id: ProjectId, spec: ProjectSpec, competition: Competition | None, part: str) -> str:
        if part == SEALED:
            return f"First call it off with `zarathustra project close {project_id}` (`project.close()` in Python)."
        if competition is None or competition.is_released or isinstance(spec.preprocessing, TextPreprocessing | None):
            return NEW_ROWS
        table = _find_split_table(self._folder, competition.seal) or "FOLDER.split.csv beside its folder"
        return (
            f"To correct its data without moving a row, create this competition from its split table, {table}, or "
            f"copy that into a folder of files as {SPLIT_FILE}. Otherwise, hide rows that were never public."
        )


def _find_split_table(folder: Path, seal: bytes) -> Path | None:
    """Return the split table that belongs to a test set, if both are beside this project's folder."""
    for table in list_split_tables(folder):
        test_set = locate_test_set(table.with_name(table.name.rpartition(".split.")[0]))
        with suppress(Invalid):
            if compute_seal(read_file(test_set, max_bytes=MAX_TEST_SET_BYTES)) == seal:
                return table
    return None
