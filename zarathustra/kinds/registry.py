"""The registry of the kinds of data."""

from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any, Final, overload

from zarathustra.formats.preprocessing import (
    ImagePreprocessing,
    Media,
    PredictionFiles,
    Preprocessing,
    RawPreprocessing,
    SentencePreprocessing,
    Supervised,
    TablePreprocessing,
    TextPreprocessing,
)
from zarathustra.kinds.base import Kind, MediaKind, RowKind
from zarathustra.kinds.images.kind import ImageKind
from zarathustra.kinds.predictions.kind import PredictionKind
from zarathustra.kinds.sentences.kind import SentenceKind
from zarathustra.kinds.table.kind import TableKind
from zarathustra.kinds.text.kind import TextKind
from zarathustra.starter_kit.pretrained_training import Guide

# The first kind that recognizes the data gets it. Images take any folder and tables any rows, so add a kind above them.
KINDS_BY_RECORD: Final[Mapping[type, type[Kind[Any]]]] = {
    SentencePreprocessing: SentenceKind,
    ImagePreprocessing: ImageKind,
    RawPreprocessing: TableKind,
    TablePreprocessing: TableKind,
    TextPreprocessing: TextKind,
    PredictionFiles: PredictionKind,
    type(None): Kind,  # generated samples, or the owner's own tensors
}
KINDS: Final = tuple(dict.fromkeys(KINDS_BY_RECORD.values()))
ROW_KINDS: Final = tuple(kind for kind in KINDS if issubclass(kind, RowKind))
MEDIA_KINDS: Final = tuple(kind for kind in KINDS if issubclass(kind, MediaKind))


@overload
def get_kind(preprocessing: Media) -> MediaKind[Media]: ...
@overload
def get_kind(preprocessing: Supervised) -> RowKind[Supervised]: ...
@overload
def get_kind(preprocessing: Preprocessing | None) -> Kind[Preprocessing | None]: ...
def get_kind(preprocessing: Preprocessing | None) -> Kind[Any]:
    """Return the kind of data that a preprocessing describes."""
    return KINDS_BY_RECORD[type(preprocessing)](preprocessing)


def recognize_folder(folder: Path) -> type[MediaKind[Any]]:
    """Return the kind of a folder that has a file for each row."""
    return next(kind for kind in MEDIA_KINDS if kind.recognizes_folder(folder))


def find_guide(attachments: Collection[str]) -> Guide | None:
    """Return the brief's guide for a project with these attachments, if its kind has one."""
    return next((kind.guide for kind in MEDIA_KINDS if kind.guide.attachment in attachments), None)
