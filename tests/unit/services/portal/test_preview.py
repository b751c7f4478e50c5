"""Tests for the data previews on a project's Data tab."""

import json
from io import BytesIO

import numpy as np
import pyarrow as pa
import pytest
from PIL import Image
from pyarrow import parquet
from safetensors.numpy import save

from services.portal.derived.preview import build_preview
from services.portal.derived.schema import Job, Output
from tests.kit.scoring.artefacts import SQUARE, data_evaluator, evaluator
from zarathustra.formats.preprocessing import (
    Array,
    ImagePreprocessing,
    Preprocessing,
    RawColumn,
    RawPreprocessing,
    SentencePreprocessing,
    Target,
    encode_preprocessing,
)
from zarathustra.kinds.previews.arrays import MAX_COLUMNS
from zarathustra.kinds.previews.columns import MAX_LABEL
from zarathustra.kinds.previews.schema import TILE, Bar, Preview

PETS = Target("pet", ("cat", "dog"))


def preview(inputs: Array, preprocessing: Preprocessing | None = None, attachment: bytes = b"") -> Preview:
    """Preview 1,000 rows whose target is 1 in every fourth row."""
    data = save({"x": inputs.astype(np.float32, order="C"), "target": (np.arange(1_000) % 4 == 3).astype(np.uint8)})
    declared = {"cid": "bafkdata", "rows": 1_000, "labels": {"target": 1}}
    scoring = data_evaluator(data, data=declared, target="target")
    encoded = encode_preprocessing(preprocessing) if preprocessing else b""
    return build_preview(Job(Output.PREVIEW, SQUARE, scoring, encoded, data, attachment=attachment))


def test_table_preview_shows_types_distributions_and_missing_values() -> None:
    columns = (RawColumn("legs"), RawColumn("fur", ("short", "long" * 20)), RawColumn("born", date_order="ymd"))
    rows = np.tile([[2, 0, 0], [4, 1, 31], [4, 1, 366], [np.nan, 7, 31]], (250, 1))
    pet, legs, fur, born = preview(rows, RawPreprocessing(columns, PETS)).columns
    assert (pet.is_target, pet.bars) == (True, (Bar("cat", 750), Bar("dog", 250)))
    assert (legs.kind, legs.missing, legs.cells[:4]) == ("number", 250, ("2", "4", "4", None))
    assert legs.bars == (Bar("2", 250), Bar("3", 0), Bar("4", 500))
    assert (fur.kind, fur.missing, len(fur.bars[0].label)) == ("category", 250, MAX_LABEL)
    assert born.statistics == {"Min": "2000-01-01", "Median": "2000-02-01", "Max": "2001-01-01"}


def test_image_preview_shows_images_with_their_classes() -> None:
    images = np.zeros((1_000, 1, 4, 4))
    images[1] = 0.5
    found = preview(images, ImagePreprocessing("photo", (1, 4, 4), 0, 1, False, PETS))
    sprite = Image.open(BytesIO(found.sprite))
    assert [sprite.getpixel((TILE * tile, 0)) for tile in range(3)] == [(0, 0, 0), (255, 255, 255), (0, 0, 0)]
    assert found.captions[:4] == ("cat", "cat", "cat", "dog")


@pytest.mark.parametrize("has_text", [True, False])
def test_sentence_preview_shows_the_raw_text_or_else_the_decoded_tokens(has_text: bool) -> None:
    tokenizer = json.dumps({"model": {"vocab": {"[PAD]": 0, "it": 1, "bark": 2, "##s": 3}}})
    file = BytesIO()
    parquet.write_table(pa.table({"note": ["It barks!\x1b"], "pet": ["cat"]}), file)
    setup = SentencePreprocessing("note", 4, 4, 0, tokenizer, PETS, "")
    found = preview(np.tile([1, 2, 3, 0], (1_000, 1)), setup, file.getvalue() if has_text else b"damaged")
    assert found.sentences[0] == ("It barks!\ufffd" if has_text else "it barks", "cat")
    assert [column.bars for column in found.columns] == [(Bar("cat", 750), Bar("dog", 250)), (Bar("3", 1_000),)]


def test_generated_data_preview_shows_the_recipe_and_examples() -> None:
    found = build_preview(Job(Output.PREVIEW, SQUARE, evaluator()))
    assert found.recipe == (("x", "uniform between -2 and 2"), ("target", "x*x"))
    squares, inputs = (np.array(column.cells, float) for column in found.columns)
    assert squares == pytest.approx(inputs**2, rel=1e-5)


def test_python_evaluator_is_shown_but_not_run() -> None:
    source = "raise SystemExit\ndef evaluate(model, rng):\n    return 0.0\n"
    assert build_preview(Job(Output.PREVIEW, SQUARE, source.encode())).source == source


def test_wide_table_with_mismatched_preprocessing_is_truncated_and_gets_generic_names() -> None:
    rows = np.tile([np.inf, 3e38, -3e38, 0], (300, 250)).T
    found = preview(rows, RawPreprocessing((RawColumn("legs"),), PETS))
    assert (len(found.columns), found.omitted_columns) == (MAX_COLUMNS, 301 - MAX_COLUMNS)
    assert (found.columns[1].name, found.columns[1].missing) == ("x[0]", 250)
