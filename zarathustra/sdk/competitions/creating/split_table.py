"""Saves the secret split table beside a competition's folder."""

from dataclasses import replace
from pathlib import Path
from typing import Any

from zarathustra.datasets.class_folders import SPLIT_FILE
from zarathustra.drafting.options import Options
from zarathustra.drafting.split_column import encode_folder_split, encode_split_table
from zarathustra.formats.preprocessing import Tabular, parse_preprocessing
from zarathustra.sdk.competitions.creating.drafts import Draft
from zarathustra.sdk.projects.folder import locate_split_table, locate_test_set
from zarathustra.sdk.templates.folders import write_secret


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
