"""The registry of the kinds of data."""

from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any, Final, overload

from zarathustra.formats.preprocessing import Media, Preprocessing, Supervised
from zarathustra.formats.spec import DATA_KINDS, DataKind
from zarathustra.kinds.base import Kind, MediaKind, RowKind
from zarathustra.kinds.images.kind import ImageKind
from zarathustra.kinds.predictions.kind import PredictionKind
from zarathustra.kinds.sentences.kind import SentenceKind
from zarathustra.kinds.table.kind import TableKind
from zarathustra.kinds.text.kind import TextKind
from zarathustra.starter_kit.pretrained_training import Guide

# The first kind that recognizes the data gets it. Images take any folder and tables any rows, so add a kind above them.
KINDS: Final[Mapping[DataKind, type[Kind[Any]]]] = {
    DataKind.SENTENCES: SentenceKind,
    DataKind.IMAGES: ImageKind,
    DataKind.TABLE: TableKind,
    DataKind.TEXT: TextKind,
    DataKind.PREDICTIONS: PredictionKind,
    DataKind.NONE: Kind,
}
ROW_KINDS: Final = tuple(kind for kind in KINDS.values() if issubclass(kind, RowKind))
MEDIA_KINDS: Final = tuple(kind for kind in KINDS.values() if issubclass(kind, MediaKind))


@overload
def get_kind(preprocessing: Media) -> MediaKind[Media]: ...
@overload
def get_kind(preprocessing: Supervised) -> RowKind[Supervised]: ...
@overload
def get_kind(preprocessing: Preprocessing | None) -> Kind[Preprocessing | None]: ...
def get_kind(preprocessing: Preprocessing | None) -> Kind[Any]:
    """Return the kind of data that a preprocessing describes."""
    return KINDS[DATA_KINDS[type(preprocessing)]](preprocessing)


def recognize_folder(folder: Path) -> type[MediaKind[Any]]:
    """Return the kind of a folder that has a file for each row."""
    return next(kind for kind in MEDIA_KINDS if kind.recognizes_folder(folder))


def find_guide(attachments: Collection[str]) -> Guide | None:
    """Return the brief's guide for a project with these attachments, if its kind has one."""
    return next((kind.guide for kind in MEDIA_KINDS if kind.guide.attachment in attachments), None)
