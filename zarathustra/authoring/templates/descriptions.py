"""Writes the default title and description of a project that is made from data."""

from pathlib import Path

from zarathustra.datasets.features import Features
from zarathustra.datasets.sources import Table
from zarathustra.drafting.titles import build_title
from zarathustra.formats.metadata import FORMAT as METADATA_FORMAT
from zarathustra.formats.metadata import MAX_TEXT, MAX_TITLE, clean_text
from zarathustra.formats.strict_json import encode_document
from zarathustra.kinds.registry import get_kind


def describe_inputs(features: Features) -> dict[str, str]:
    """Return notes on the shape of the inputs and the kind of target."""
    shape, classes = features.inputs.shape[1:], len(features.classes)
    kind = f"{classes} classes" if classes else "numeric (add --classes if the numbers are labels)"
    return {"inputs": get_kind(features.preprocessing).describe_inputs(shape), "target": kind}


def build_default_title(table: Table, data: Path) -> str:
    """Return a default title, such as "Price of diamonds"."""
    return build_title(table.target, data.stem)


def describe_project(features: Features, title: str, *, details: str = "") -> bytes:
    """Return metadata whose description states the problem, followed by a paragraph of `details`."""
    description = f"{get_kind(features.preprocessing).describe_problem()}\n\n{details}".strip()
    title = clean_text(title)[:MAX_TITLE]
    return encode_document({"format": METADATA_FORMAT, "title": title, "description": description[:MAX_TEXT]})
