"""The default description of a project: its prediction problem in Markdown, for the owner to extend."""

from collections.abc import Sequence
from typing import Final

from zarathustra.formats.metadata import clean_text
from zarathustra.formats.preprocessing import ImagePreprocessing, SentencePreprocessing, Supervised, list_targets

MAX_NAMES: Final = 15
SHOWN_OF_MANY: Final = 8
MAX_NAME_LENGTH: Final = 60


def describe_problem(preprocessing: Supervised) -> str:
    """Say in one paragraph what a model has to predict, and from which inputs."""
    target = preprocessing.target
    if isinstance(preprocessing, ImagePreprocessing):
        channels, height, width = preprocessing.shape
        source = f"{'greyscale' if channels == 1 else 'colour'} images of {width} × {height} pixels"
    elif isinstance(preprocessing, SentencePreprocessing):
        source = f"the text in {_list_names([preprocessing.name])}, as up to {preprocessing.length} tokens"
    else:
        names = list(dict.fromkeys(column.name for column in preprocessing.columns))
        source = f"{len(names):,} columns: {_list_names(names)}" if len(names) > 1 else _list_names(names)
    classes = f" There are {len(target.classes):,} classes: {_list_names(target.classes)}." if target.classes else ""
    return f"Predict {_list_names(list_targets(preprocessing))} from {source}.{classes}"


def _list_names(names: Sequence[str]) -> str:
    """List names as code, so that Markdown takes them literally."""
    count = len(names) if len(names) <= MAX_NAMES else SHOWN_OF_MANY
    shown = [f"`{clean_text(name).replace('`', '')[:MAX_NAME_LENGTH]}`" for name in names[:count]]
    *first, last = shown if count == len(names) else [*shown, f"{len(names) - count:,} more"]
    return f"{', '.join(first)} and {last}" if first else last
