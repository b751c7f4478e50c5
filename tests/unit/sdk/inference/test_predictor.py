"""Tests for predicting on raw rows, and that the exported ONNX model gives the same predictions."""

import json
from collections.abc import Callable
from dataclasses import replace
from math import prod
from pathlib import Path
from typing import Any

import numpy as np
import onnx
import pandas as pd
import pytest
from onnxruntime import InferenceSession
from PIL import Image

from tests.kit.scoring.adapters import ADAPTED, BASE, build_adapter
from tests.kit.scoring.artefacts import architecture, node
from tests.kit.scoring.languages import LENGTH, VOCABULARY, language_job
from zarathustra.core.errors import Invalid
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.parameters import parse_model
from zarathustra.formats.preprocessing import (
    CategoryColumn,
    ImagePreprocessing,
    NumberColumn,
    RawColumn,
    RawPreprocessing,
    Supervised,
    TablePreprocessing,
    Tabular,
    Target,
    TextPreprocessing,
    list_features,
)
from zarathustra.sdk.inference.loading import load_predictor
from zarathustra.sdk.inference.predictor import Predictions, Predictor

PRICE = Target("price", mean=300_000.0, scale=100_000.0)
GRADE = Target("grade", ("bad", "fair, or so", "très bon"))
AREAS = ("Hauptstraße", "New York", "Zürich", "a+b (c)", "St. Louis", "İzmir", "Οδός", "east")
HOUSES = TablePreprocessing(
    (
        NumberColumn("size (m²)", median=90, mean=100, scale=40, limit=10),
        CategoryColumn("area", AREAS),
        NumberColumn("serial", median=1e9, mean=1e9, scale=2, limit=10),  # float32 cannot tell these apart
        NumberColumn("sold", median=8_800, mean=8_700, scale=300, limit=10, date_order="dmy"),
        CategoryColumn("garden", ("yes",), reference="no"),
    ),
    PRICE,
    decimal=",",
)
SPELLINGS = (
    *AREAS,
    *("HAUPTSTRASSE", "hauptstrasse.", " new \t york ", "NEW\u00a0YORK", "Zu\u0308rich", "ZÜRICH..", "st. louis"),
    *("ΟΔΌΣ", "EAST", "Zurich", "aab c", "Stx Louis", "eastern", "north east", "izmir", None),
)


def build_predictor(preprocessing: Supervised, *, outputs: int = 0) -> Predictor:
    is_table = isinstance(preprocessing, Tabular)
    shape = [len(list_features(preprocessing))] if is_table else list(preprocessing.shape)
    nodes = [
        node("flat", "Flatten", "x"),
        node("h", "Linear", "flat", in_features=prod(shape), out_features=16),
        node("a", "GELU", "h"),
        node("y", "Linear", "a", in_features=16, out_features=outputs or len(preprocessing.target.classes) or 1),
    ]
    document = architecture(nodes, inputs=[{"id": "x", "shape": shape}])
    parsed = parse_architecture(document)
    tensors = parse_model(parsed, b"", build_random_parameters(document, seed=1, scale=2))
    return Predictor(parsed, tensors, preprocessing, "a test model")


def draw_houses(rows: int = 200) -> pd.DataFrame:
    random = np.random.default_rng(1)
    frame = pd.DataFrame(
        {
            "size (m²)": random.choice([*random.uniform(30, 200, 20).round(1), 1e7, np.nan], rows),
            "area": pd.Series(np.resize(np.array(SPELLINGS, object), rows), dtype=object),
            "serial": 1e9 + random.integers(-4, 5, rows),
            "sold": pd.Timestamp("2023-01-01") + pd.to_timedelta(random.integers(0, 600, rows), "D"),
            "garden": random.choice(["yes", "no", "Yes"], rows),
        }
    )
    frame.loc[5::17, "sold"] = pd.NaT
    return frame


def to_feed(frame: pd.DataFrame) -> dict[str, Any]:
    feed = {name: frame[name].to_numpy(float) for name in ("size (m²)", "serial")}
    feed |= {name: frame[name].fillna("").to_numpy(object) for name in ("area", "garden")}
    return feed | {"sold": ((frame["sold"] - pd.Timestamp(0)) / pd.Timedelta(seconds=1)).to_numpy(float)}


def assert_onnx_agrees(predictor: Predictor, feed: dict[str, Any], expected: Predictions) -> None:
    exported = predictor.to_onnx()
    onnx.checker.check_model(exported, full_check=True)
    session = InferenceSession(exported)
    assert {one.name for one in session.get_inputs()} == feed.keys()
    if not expected.probabilities:
        np.testing.assert_allclose(session.run([expected.target], feed)[0], expected.values, rtol=1e-5, atol=1)
        return
    names, probabilities = session.run([expected.target, "probabilities"], feed)
    assert json.loads(session.get_modelmeta().custom_metadata_map["classes"]) == list(expected.probabilities)
    np.testing.assert_allclose(probabilities.T, list(expected.probabilities.values()), atol=1e-5)
    assert names.tolist() == expected.values.tolist()
    assert len(set(names)) > 1


@pytest.mark.parametrize(
    ("target", "outputs"), [(PRICE, 1), (GRADE, 3), (Target("sold out", ("no", "yes")), 1)], ids=["number", "3", "2"]
)
def test_onnx_matches_predict_on_missing_values_and_variant_spellings(target: Target, outputs: int) -> None:
    predictor, frame = build_predictor(replace(HOUSES, target=target), outputs=outputs), draw_houses()
    assert_onnx_agrees(predictor, to_feed(frame), predictor.predict(frame))


def test_onnx_matches_predict_on_a_raw_table_with_many_categories() -> None:
    streets = tuple(f"street {number}" for number in range(300))
    columns = (RawColumn("area", (*streets, *AREAS)), RawColumn("vector", index=1))
    predictor, areas = build_predictor(RawPreprocessing(columns, Target("price"))), [*streets, *SPELLINGS[:-8]]
    feed = {"area": np.array(areas, object), "vector": np.random.default_rng(2).normal(size=(len(areas), 2))}
    (prices,) = InferenceSession(predictor.to_onnx()).run(None, feed)
    np.testing.assert_allclose(prices, predictor.predict(feed).values, rtol=1e-4)


def test_onnx_matches_predict_on_array_columns_and_infinities() -> None:
    columns = tuple(NumberColumn("vector", 0.5, index, 2.0, 3.0, index=index) for index in (0, 2, 3))
    predictor = build_predictor(TablePreprocessing(columns, PRICE))
    vectors = np.random.default_rng(2).choice([-20, -1, 0, 2.5, np.nan, np.inf, -np.inf], (50, 5))
    assert_onnx_agrees(predictor, {"vector": vectors}, predictor.predict({"vector": vectors}))


def test_column_named_like_an_output_keeps_its_name_in_onnx() -> None:
    predictor = build_predictor(TablePreprocessing((NumberColumn("probabilities", 0, 0, 1, 10),), GRADE))
    session = InferenceSession(predictor.to_onnx())
    assert [one.name for one in session.get_inputs()] == ["probabilities"]
    assert [one.name for one in session.get_outputs()] == ["grade", "probabilities_"]


@pytest.mark.parametrize(
    ("shape", "channels_last", "raw"),
    [((1, 5, 7), False, (5, 7)), ((3, 5, 7), True, (5, 7, 3)), ((3, 5, 7), False, ())],
)
def test_image_files_pixel_arrays_and_onnx_give_the_same_predictions(
    tmp_path: Path, shape: tuple[int, int, int], channels_last: bool, raw: tuple[int, ...]
) -> None:
    predictor = build_predictor(ImagePreprocessing("image", shape, 0, 255, channels_last, GRADE))
    pixels = np.random.default_rng(3).integers(0, 256, (20, *(raw or shape)), np.uint8)
    names = [f"{number:02}.png" for number in range(len(pixels))]
    for name, image in zip(names, pixels, strict=True):
        Image.fromarray(image if raw else image.transpose(1, 2, 0)).save(tmp_path / name)
    np.savez(tmp_path / "pixels.npz", image=pixels)

    predictions = predictor.predict(tmp_path)

    assert list(predictions.files) == names
    assert predictions.to_csv().startswith(
        'file,grade,probability_bad,"probability_fair, or so",probability_très bon\n00.png,'
    )
    for same in (pixels, {"image": pixels}, tmp_path / "pixels.npz", [str(tmp_path / name) for name in names]):
        np.testing.assert_array_equal(predictor.predict(same).probabilities["bad"], predictions.probabilities["bad"])
    assert_onnx_agrees(predictor, {"image": pixels.astype(np.float32)}, predictions)


def test_image_file_is_rejected_if_the_model_expects_another_pixel_range(tmp_path: Path) -> None:
    Image.new("L", (8, 8)).save(tmp_path / "digit.png")
    predictor = build_predictor(ImagePreprocessing("image", (1, 8, 8), 0, 16, False, GRADE))
    with pytest.raises(Invalid, match="trained on arrays from 0 to 16"):
        predictor.predict(tmp_path / "digit.png")


@pytest.mark.parametrize(
    "write",
    [
        lambda frame, path: frame.to_csv(path, index=False),
        lambda frame, path: frame.iloc[:, ::-1].assign(price="unknown", note=1).to_csv(path),
        lambda frame, path: frame.to_csv(path, index=False, sep=";", decimal=",", date_format="%d/%m/%Y"),
        lambda frame, path: frame.to_csv(path, index=False, compression="gzip"),
        lambda frame, path: frame.to_parquet(path),
        lambda frame, path: frame.to_json(path, orient="records", lines=True, date_format="iso"),
    ],
    ids=["csv", "other order and more columns", "european", "gzip", "parquet", "jsonl"],
)
@pytest.mark.parametrize("rows", [1, 60])
def test_every_input_format_gives_the_same_rows_in_order(
    tmp_path: Path, write: Callable[[pd.DataFrame, Path], object], rows: int
) -> None:
    predictor, frame = build_predictor(HOUSES), draw_houses()
    # 01/02/2024 is ambiguous, so the training data's date order applies.
    frame.loc[0, "sold"] = pd.Timestamp("2024-02-01")
    write(frame.head(rows), tmp_path / "rows")
    np.testing.assert_array_equal(predictor.predict(tmp_path / "rows").values, predictor.predict(frame).values[:rows])


def test_empty_row_is_kept_and_imputed(tmp_path: Path) -> None:
    (tmp_path / "rows.csv").write_text("size (m²),area,serial,sold,garden\n,,,,\n90,Mars,1000000000,2024-02-04,no\n")
    predictions = build_predictor(HOUSES).predict(tmp_path / "rows.csv")
    assert predictions.values.tolist() == [predictions.values[1]] * 2
    assert predictions.unseen == {"area": 1}


@pytest.mark.parametrize(
    ("change", "cause"),
    [
        (lambda frame: frame.drop(columns="garden"), "garden"),
        (lambda frame: frame.assign(serial="many"), "serial"),
        (lambda frame: frame.head(0), "no rows"),
        (lambda frame: 7, "DataFrame"),
    ],
)
def test_invalid_rows_are_rejected_with_the_cause(change: Callable[[pd.DataFrame], object], cause: str) -> None:
    with pytest.raises(Invalid, match=cause):
        build_predictor(HOUSES).predict(change(draw_houses()))


def test_preprocessing_for_another_architecture_is_rejected() -> None:
    predictor = build_predictor(HOUSES)
    with pytest.raises(Invalid, match="does not take the input"):
        replace(predictor, preprocessing=replace(HOUSES, columns=HOUSES.columns[1:]))
    with pytest.raises(Invalid, match="does not fit the target"):
        replace(predictor, preprocessing=replace(HOUSES, target=GRADE))


def test_pulled_adapter_without_preprocessing_exports_the_bare_network(tmp_path: Path) -> None:
    files = {"champion": build_adapter(1.0), "initial": build_adapter(0.0), "base": BASE}
    for name, content in files.items():
        (tmp_path / f"{name}.safetensors").write_bytes(content)
    (tmp_path / "architecture.json").write_bytes(ADAPTED)
    x = np.linspace(-2, 2, 9, dtype=np.float32)[:, None]

    predictor = load_predictor(tmp_path)

    assert "champion" in predictor.description
    np.testing.assert_allclose(InferenceSession(predictor.to_onnx()).run(["y"], {"x": x})[0], x * x, atol=0.1)
    with pytest.raises(Invalid, match=r"no preprocessing\.json"):
        predictor.predict({"x": x})


def test_language_model_exports_logits_and_rejects_table_rows() -> None:
    job = language_job()
    parsed = parse_architecture(job.architecture)
    text = TextPreprocessing(LENGTH, VOCABULARY, has_tokenizer=False)
    predictor = Predictor(parsed, parse_model(parsed, b"", job.parameters), text, "a test model")

    (logits,) = InferenceSession(predictor.to_onnx()).run(None, {"text": np.zeros((2, LENGTH), np.int64)})

    assert logits.shape == (2, LENGTH, VOCABULARY)
    with pytest.raises(Invalid, match="language model"):
        predictor.predict({"text": ["hello"]})
