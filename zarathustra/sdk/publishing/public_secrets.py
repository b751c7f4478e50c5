"""Searches every file that publishing makes public for a secret, and the test set, which its release makes public."""

from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path, PurePosixPath
from tempfile import TemporaryDirectory

import numpy as np

from zarathustra.core.decoding import NotUnicodeError
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.files.arrays import decode_arrays
from zarathustra.formats.archives import iter_members
from zarathustra.formats.preprocessing.attachments import DATA_ARCHIVE
from zarathustra.formats.source_checks import check_for_secret
from zarathustra.sdk.projects import folder
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.packed_code import check_own_files, find_packages

PLAIN_ENDINGS = frozenset({".csv", ".tsv", ".json", ".jsonl"})  # their bytes are their text


def check_public_files(artefacts: Artefacts, test_set: bytes = b"") -> list[Finding]:
    """Report each public file that has a secret.

    That is only an objection for data, such as a corpus of code, whose tokens may be examples or public already.
    """
    evaluator = folder.PYTHON_EVALUATOR if artefacts.spec.has_python_evaluator else folder.EVALUATOR
    sources = {name: content for name, content in artefacts.attachments.items() if name.endswith(".py")}
    written = {folder.METADATA: artefacts.metadata, folder.ARCHITECTURE: artefacts.architecture, **sources}
    written[evaluator] = artefacts.evaluator
    packages = find_packages(artefacts.evaluator, artefacts.data)
    findings = check_own_files(packages) if packages else []
    for name, content in written.items():
        findings += check_for_secret(name, content, Rule.SECRET_IN_CODE)
    for name, content in _iter_data(artefacts, test_set, sources):
        findings += check_for_secret(name, content)
    return findings


def _iter_data(artefacts: Artefacts, test_set: bytes, sources: Collection[str]) -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each data file, and the same again for each way in which it can hold text."""
    yield folder.INITIAL, artefacts.parameters
    yield folder.BASE, artefacts.base
    yield folder.PREPROCESSING, artefacts.preprocessing
    data_sets = {folder.DATA: artefacts.data, folder.LEADERBOARD: artefacts.leaderboard, "test set": test_set}
    for name, content in data_sets.items():
        yield name, content
        yield from ((name, text) for text in _iter_character_codes(content))
    for name, content in artefacts.attachments.items():
        if name in sources:
            continue
        members = iter_members(content) if name == DATA_ARCHIVE else [(name, content)]
        for path, member in members:
            yield path if path == name else f"{path} in {name}", _read_text(path, member)


def _iter_character_codes(content: bytes) -> Iterator[bytes]:
    """Yield each array of integers as ASCII, because a model of characters or bytes stores its text in that way."""
    with suppress(Invalid):  # the file is missing
        for values in decode_arrays(content).values():
            if values.dtype.kind in "iu" and values.dtype.itemsize > 1:
                yield np.where((values > 0) & (values < 128), values, 0).astype(np.uint8).tobytes()


def _read_text(name: str, content: bytes) -> bytes:
    """Return the text in a compressed file or in the cells of a binary table. Any other file is returned as it is."""
    from zarathustra.datasets.containers import COMPRESSED_ENDINGS, TABLE_ENDINGS, read_unpacked  # Arrow loads slowly
    from zarathustra.datasets.sources import MAX_TABLE_BYTES, parse_content
    from zarathustra.datasets.tables.table import Request

    path = PurePosixPath(name.lower())
    with suppress(Invalid, NotUnicodeError):  # any file may be published, whatever its name says
        if path.suffix == ".zip":
            return b"\n".join(_read_text(*member) for member in iter_members(content))
        if path.suffix in COMPRESSED_ENDINGS:
            with TemporaryDirectory() as scratch:
                (file := Path(scratch, "packed")).write_bytes(content)
                return _read_text(path.stem, read_unpacked(file, max_bytes=MAX_TABLE_BYTES))
        if path.suffix in TABLE_ENDINGS - PLAIN_ENDINGS:
            cells = parse_content(content, Request(()), Path(name)).cells
            texts = (value for column in cells.columns for value in column.unique().to_pylist())
            return b"\0".join(text.encode() for text in (*cells.column_names, *texts) if isinstance(text, str))
    return content
