"""Saves the secret split table beside a competition's folder, and keeps the title in a project built from it."""

from dataclasses import replace
from pathlib import Path
from typing import Any

from zarathustra.authoring.competitions.drafts import Draft
from zarathustra.authoring.templates.folders import write_secret
from zarathustra.core.errors import Invalid
from zarathustra.datasets.class_folders import SPLIT_FILE
from zarathustra.drafting.options import Options
from zarathustra.drafting.split_column import encode_folder_split, encode_split_table
from zarathustra.files.user_files import read_text
from zarathustra.formats.metadata import MAX_BYTES as MAX_METADATA_BYTES
from zarathustra.formats.metadata import parse_metadata, set_title
from zarathustra.formats.preprocessing import MAX_BYTES as MAX_PREPROCESSING_BYTES
from zarathustra.formats.preprocessing import Tabular, TextPreprocessing, parse_preprocessing
from zarathustra.sdk.projects.documents import read_document
from zarathustra.sdk.projects.folder import METADATA, PREPROCESSING, locate_split_table, locate_test_set


def save_split(folder: Path, data: Path | Any, draft: Draft, options: Options) -> Draft:
    """Save a table that we have split beside the folder, and return the draft with a note about it."""
    if draft.split_lines is None:
        return draft
    if (test_set := locate_test_set(folder)).exists():  # never save a split beside another split's test set
        write_secret(test_set, draft.test_set, "test set")
    if files := draft.split_lines.files:
        suffix, content = encode_folder_split(files, draft.split_lines)
        advice = f"copy it into your data's folder as {SPLIT_FILE} before you correct errors"
    else:
        fitted = parse_preprocessing(draft.artefacts.preprocessing)
        decimal = fitted.decimal if isinstance(fitted, Tabular) else options.decimal
        suffix, content = encode_split_table(data, draft.split_lines, replace(options, decimal=decimal))
        advice = "correct errors there"
    write_secret(path := locate_split_table(folder, suffix), content, "split table")
    return replace(draft, notes={**draft.notes, "split": f"saved in {path}: keep it secret, and {advice}"})


def keep_title(data: Path | Any, draft: Draft) -> Draft:
    """Give a draft that was built from `FOLDER.split.csv` the title of FOLDER, if both have the same target.

    The default title comes from the data's file name, and a split table is named after its folder instead.
    """
    if not isinstance(data, Path) or Path(data.stem).suffix != ".split":
        return draft
    earlier, artefacts = data.parent / data.stem.removesuffix(".split"), draft.artefacts
    try:
        title = parse_metadata(read_document(earlier / METADATA, max_bytes=MAX_METADATA_BYTES)).title
        preprocessing = read_text(earlier / PREPROCESSING, max_bytes=MAX_PREPROCESSING_BYTES).encode()
        if _find_target_name(preprocessing) != _find_target_name(artefacts.preprocessing):
            return draft
    except Invalid:  # the host may have moved or deleted the folder
        return draft
    return replace(draft, artefacts=replace(artefacts, metadata=set_title(artefacts.metadata, title)))


def _find_target_name(preprocessing: bytes) -> str | None:
    parsed = parse_preprocessing(preprocessing)
    return None if isinstance(parsed, TextPreprocessing) else parsed.target.name
