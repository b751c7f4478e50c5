"""Streams the training rows that the owner hosts into files, and checks them as the published ones were checked."""

import asyncio
import json
import shutil
from dataclasses import replace
from hashlib import sha256
from pathlib import Path
from typing import Final

import numpy as np

from zarathustra.authoring.module_competitions.job import Job
from zarathustra.authoring.module_competitions.row_files import locate_workspace
from zarathustra.authoring.module_competitions.rows import MAX_PART_ROWS, Rows, Unread, read_hosted_rows
from zarathustra.authoring.module_competitions.splitting import select_test_rows
from zarathustra.converters.modules.state import copy_for_evaluation
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.arrays import (
    Arrays,
    ArraySet,
    count_fitting_rows,
    count_row_bytes,
    count_rows,
    narrow_types,
    select_rows,
)
from zarathustra.files.arrays import EVALUATOR_9_DATA, encode_arrays
from zarathustra.files.user_files import translate_write_error, write_file
from zarathustra.formats.hosted_rows import LINK, MAX_FILES, ROWS_SUFFIX, HostedFile, HostedRows, Index, format_size
from zarathustra.formats.metadata import DATASET, set_link
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.preprocessing import Array
from zarathustra.formats.strict_json import encode_document
from zarathustra.sdk.projects.folder import locate_hosted_folder

STAGED: Final = "hosted"  # in the workspace


class _FileWriter:
    """Writes the files into the workspace. They become the owner's only once the whole project is written."""

    def __init__(self, folder: Path) -> None:
        self.files: list[HostedFile] = []
        self.staged, self._target = locate_workspace(folder) / STAGED, locate_hosted_folder(folder)
        self._hashes, self._hashes_sha256 = write_file(self.staged / "hashes", b""), sha256()
        # A repeated run writes the same files. Other rows could be needed by a published project, or be hidden now.
        self._earlier = {path.name for path in self._target.glob(f"*{ROWS_SUFFIX}")}
        if self._target.exists() and not self._target.is_dir():
            raise self._refuse_target()

    def add(self, stored: Arrays, digests: list[bytes]) -> None:
        content, hashes = encode_arrays(narrow_types(stored), EVALUATOR_9_DATA), b"".join(digests)
        file = HostedFile(sha256(content).hexdigest(), len(digests), len(content))
        if self._earlier and file.name not in self._earlier:
            raise self._refuse_target()
        write_file(self.staged / file.name, content)
        with translate_write_error(self._hashes), self._hashes.open("ab") as output:
            output.write(hashes)
        self._hashes_sha256.update(hashes)
        self.files.append(file)

    def finish(self, hashed_columns: list[str]) -> HostedRows:
        if self._earlier - {file.name for file in self.files}:
            raise self._refuse_target()
        index = Index(self.files, self._hashes_sha256.hexdigest(), hashed_columns)
        with translate_write_error(self._hashes):
            self._hashes.replace(self.staged / index.hashes.name)
        write_file(self.staged / index.summarize().index_name, index.encode())
        return index.summarize()

    def _refuse_target(self) -> Invalid:
        why = "other training rows have this name, and a published project may need them: move them, or rename FOLDER"
        return Invalid(Reason.FILE_EXISTS, why, path=self._target)


class _ValueChecker:
    """Tries the values that only hosted rows have, such as a rare label or token. `rows` collects the new labels."""

    def __init__(self, job: Job, rows: Rows) -> None:
        self.rows = rows
        self._job = job
        integers = {name: rows.public[name] for name in job.pipeline.graph_inputs}
        self._ranges = {name: _find_range(values) for name, values in integers.items() if values.dtype.kind in "iu"}
        has_classes = job.pipeline.loss is None and get_metric(str(job.options.metric)).is_classification
        self._classes = np.unique(rows.public[job.pipeline.targets[0]]) if has_classes else None

    def check(self, part: Arrays) -> None:
        """Raise Invalid if the module or the metric cannot take these rows."""
        pipeline = self._job.pipeline
        if extremes := self._find_extreme_rows(part):
            module = copy_for_evaluation(pipeline.module).requires_grad_(False)
            pipeline.run(module, pipeline.to_batch(select_rows(part, np.array(extremes))))
        if unusual := self._find_new_labels(part):
            labels = {name: part[name][unusual] for name in pipeline.labels}
            self.rows = replace(self.rows, hosted_labels=[*self.rows.hosted_labels, labels])
            self._job.build_evaluator(self.rows)

    def _find_extreme_rows(self, part: Arrays) -> list[int]:
        found = []
        for name, (low, high) in self._ranges.items():
            values, (part_low, part_high) = part[name], _find_range(part[name])
            if part_low < low or part_high > high:
                self._ranges[name] = min(low, part_low), max(high, part_high)
                found += [int(position) // values[0].size for position in (values.argmin(), values.argmax())]
        return found

    def _find_new_labels(self, part: Arrays) -> list[int]:
        pipeline, found = self._job.pipeline, []
        if pipeline.weight and part[pipeline.weight].min() < 0:
            found.append(int(part[pipeline.weight].argmin()))
        if self._classes is not None:
            labels = part[pipeline.targets[0]]
            positions = np.flatnonzero(~np.isin(labels, self._classes))
            new, firsts = np.unique(labels.ravel()[positions], return_index=True)
            self._classes = np.union1d(self._classes, new)
            found += np.unique(positions[firsts] // labels[0].size).tolist()
        return found


def _find_range(values: Array) -> tuple[int, int]:
    return int(values.min()), int(values.max())


async def write_hosted_rows(folder: Path, job: Job, rows: Rows, unread: Unread) -> tuple[Rows, HostedRows | None]:
    """Write the files, and choose the test rows again. Returns no summary if no row has a label. Raises Invalid."""
    writer, checker, total = _FileWriter(folder), _ValueChecker(job, rows), len(unread.source)
    row_bytes = count_row_bytes(narrow_types(rows.public))
    file_rows = min(count_fitting_rows(row_bytes), MAX_PART_ROWS)
    _require_room(writer.staged, total, row_bytes, file_rows)
    for start in range(0, total, file_rows):
        job.options.progress(f"writing the training rows to host: {start:,} of {total:,}")
        await asyncio.sleep(0)  # lets Ctrl-C cancel the creation
        numbers, target = slice(start, start + file_rows), job.pipeline.targets[0]
        _add_part(
            read_hosted_rows(unread, numbers, rows.public, target, job.module_options, job.options),
            job,
            checker,
            writer,
        )

    hosted = writer.finish(list(rows.repeats.inputs)) if writer.files else None
    notes = {**rows.notes, **_describe_files(folder, job, total, hosted)}
    paths = [writer.staged / file.name for file in writer.files]
    return replace(checker.rows, chosen=select_test_rows(rows.repeats, job.options), notes=notes, hosted=paths), hosted


def _add_part(part: ArraySet, job: Job, checker: _ValueChecker, writer: _FileWriter) -> None:
    if count_rows(part.arrays):
        checker.check(part.arrays)
        writer.add(job.pipeline.to_stored(part.arrays), checker.rows.repeats.add_training_rows(part))


def _require_room(staged: Path, rows: int, row_bytes: int, file_rows: int) -> None:
    if rows > (most := MAX_FILES * file_rows):
        raise Invalid(Reason.BAD_DATA, f"an index can list {most:,} such training rows, not {rows:,}: pass fewer")
    if (size := rows * row_bytes) > (free := shutil.disk_usage(staged).free):
        why = f"the training rows to host need {format_size(size)}, but the disk has only {format_size(free)} free"
        raise Invalid(Reason.OVERSIZE, f"{why}. Make room", path=staged.parent.parent).with_own_remedy()


def _describe_files(folder: Path, job: Job, given: int, hosted: HostedRows | None) -> dict[str, str]:
    notes = {}
    if unlabelled := given - (hosted.rows if hosted else 0):
        notes[f"without {job.pipeline.targets[0]} (hosted)"] = f"{unlabelled:,} left out"
    if hosted:
        name = locate_hosted_folder(folder).name
        caution = f"Never serve or upload the parent folder of {name}, because it has the hidden test set"
        upload = f"upload the files in {name} to {job.module_options.hosted_at}"
        notes["to host"] = f"{hosted.describe()}. {caution}. Before you publish, {upload}"
    return notes


def declare_hosted_rows(metadata: bytes, hosted: HostedRows, url: str) -> bytes:
    """Return the metadata with the summary of the hosted rows, and the link to their index in the folder at `url`."""
    document = json.loads(metadata)
    document[DATASET]["hosted"] = hosted.to_json()
    return set_link(encode_document(document), LINK, f"{url.rstrip('/')}/{hosted.index_name}")


def move_hosted_files(workspace: Path, folder: Path) -> None:
    """Move the finished files beside the project's folder."""
    target = locate_hosted_folder(folder)
    with translate_write_error(target):
        target.mkdir(exist_ok=True)
        for path in list((workspace / STAGED).iterdir()):
            shutil.move(path, target / path.name)
