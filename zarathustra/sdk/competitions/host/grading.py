"""Grades a class with the host's local files. `project grades` and the Python API share this."""

import unicodedata
from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.findings import Accepted
from zarathustra.core.limits import MAX_DATA_BYTES, MAX_TEST_SET_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.files.reading import read_file
from zarathustra.files.user_files import write_file
from zarathustra.formats.spec import ProjectSpec
from zarathustra.sdk.competitions.host.class_files import add_folder, fetch_class_spec
from zarathustra.sdk.competitions.host.grades import Grade, fetch_grades
from zarathustra.sdk.competitions.host.rosters import People
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.projects.folder import locate_test_set
from zarathustra.sdk.submissions.retrying import Notice, Notify, log_notice

MAX_NAME_LENGTH: Final = 50  # characters of up to four bytes, in a file name of at most 255


@dataclass(frozen=True, kw_only=True)
class GradingOptions:
    """The options of `project grades`."""

    key: str | None = None
    accepted: Accepted = frozenset()
    test_set: Path | None = None
    folder: Path | None = None
    save_entries: Path | None = None
    late: Mapping[str, Any] = field(default_factory=dict)


async def grade_class(
    client: Client, project_id: ProjectId, people: People, options: GradingOptions, notify: Notify = log_notice
) -> list[Grade]:
    """Return the grade sheet, and save the entries if asked to. Raises like `fetch_grades`."""
    path = options.test_set
    if options.folder:
        client = replace(client, reader=add_folder(client.reader, options.folder))
        if path is None and locate_test_set(options.folder).exists():
            path = locate_test_set(options.folder)
    test_set = read_file(path, max_bytes=MAX_TEST_SET_BYTES) if path else None
    try:
        save = await _open_saver(client.reader, project_id, options.save_entries) if options.save_entries else None
        grades = await fetch_grades(
            client,
            project_id,
            people,
            key=options.key,
            accepted=options.accepted,
            test_set=test_set,
            late=options.late,
            save=save,
            notify=notify,
        )
    except Retry as error:
        if error.reason is Reason.UNAVAILABLE:
            error.add_note(
                "If the network no longer has this project's files, pass its unchanged folder as `folder` (--folder)."
            )
        raise
    if save:
        notify(Notice("entries", f"Saved {save.counts.total():,} in {save.folder}."))
    return grades


@dataclass(frozen=True)
class _EntrySaver:
    """Writes each entry to a file that is named after its student. Predictions become CSV again."""

    folder: Path
    spec: ProjectSpec
    sample: bytes
    counts: Counter[str] = field(default_factory=Counter)

    def __call__(self, grade: Grade, entry: bytes) -> None:
        name = to_file_stem(grade.name)
        stem, suffix = f"{name}-{str(grade.account)[:10]}", ".safetensors"  # the account tells namesakes apart
        self.counts[stem] += 1
        if self.sample:
            from zarathustra.kinds.predictions.restoring import restore_predictions  # pyarrow is slow to import

            with suppress(Invalid):  # a malformed entry is saved as it is
                entry, suffix = restore_predictions(self.spec, self.sample, entry), ".csv"
        number = f"-{self.counts[stem]}" if self.counts[stem] > 1 else ""
        write_file(self.folder / f"{stem}{number}{suffix}", entry)


def to_file_stem(name: str) -> str:
    """Join a name's words with hyphens. Combining marks, such as Indic vowel signs, are part of a word."""

    def is_in_word(character: str) -> bool:
        return character.isalnum() or character == "_" or unicodedata.category(character).startswith("M")

    words = "".join(character if is_in_word(character) else " " for character in name).split()
    return "-".join(words)[:MAX_NAME_LENGTH].strip("-") or "unknown"


async def _open_saver(reader: Reader, project_id: ProjectId, folder: Path) -> _EntrySaver:
    spec = await fetch_class_spec(reader, project_id)
    files = spec.prediction_files
    sample = await reader.artefacts.fetch(files.sample, max_bytes=MAX_DATA_BYTES) if files else b""
    return _EntrySaver(folder, spec, sample)
