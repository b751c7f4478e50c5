"""Tests that the preprocessing file maps raw rows to the training inputs, and model outputs to predictions."""

import json
from pathlib import Path

import numpy as np
import pytest

from tests.kit.public_rows import extract_public_rows_project
from zarathustra.core.errors import Invalid
from zarathustra.datasets.sources import Table
from zarathustra.formats.metadata import parse_metadata
from zarathustra.formats.preprocessing import (
    TextPreprocessing,
    apply_preprocessing,
    count_unseen,
    decode_target,
    encode_preprocessing,
    encode_target,
    list_features,
    parse_preprocessing,
)
from zarathustra.kinds.fitting import fit_features
from zarathustra.sdk.projects.folder import load_artefacts
from zarathustra.store.unixfs import compute_cid

ROWS = 600
random = np.random.default_rng(0)
COLUMNS = {
    "income": np.where(np.arange(ROWS) % 3, random.lognormal(4, 0.6, ROWS), np.nan),
    "area": random.choice(np.array(["north", "south", "01", None], object), ROWS),
    "garden": random.choice(np.array(["yes", "no"], object), ROWS),
    "pair": random.normal(size=(ROWS, 2)),
    "price": random.normal(300_000, 50_000, ROWS),
}


def fit(columns, target="price", *, has_classes=False):
    """Fit features on all rows in order. Return them with the preprocessing after a round trip through its file."""
    features = fit_features(Table(columns, target), np.arange(ROWS), has_classes=has_classes)
    return features, parse_preprocessing(encode_preprocessing(features.preprocessing))


def test_file_records_the_scaling_applied_to_a_column_with_missing_values() -> None:
    features, fitted = fit(COLUMNS)
    income = json.loads(encode_preprocessing(fitted))["columns"][0]
    filled = np.nan_to_num(COLUMNS["income"], nan=income["median"])
    np.testing.assert_allclose(features.inputs[:, 0], (filled - income["mean"]) / income["scale"], atol=1e-6)
    np.testing.assert_array_equal(apply_preprocessing(fitted, COLUMNS), features.inputs)
    np.testing.assert_allclose(decode_target(fitted.target, features.targets[:, None]), COLUMNS["price"], rtol=1e-6)
    assert list_features(fitted) == [
        "income",
        "area=01",
        "area=north",
        "area=south",
        "garden=yes",
        "pair[0]",
        "pair[1]",
    ]


@pytest.mark.parametrize("labels", [[f"kind-{one}" for one in range(20)], [1_234_567.0, 1_234_568.0, 0.1 + 0.2, -0.0]])
def test_file_keeps_all_of_many_columns_and_classes(labels) -> None:
    columns = {f"feature {one}": random.normal(size=ROWS) for one in range(300)}
    kinds = random.choice(np.array(labels, object if isinstance(labels[0], str) else float), ROWS)
    features, fitted = fit({**columns, "kind": kinds}, "kind", has_classes=True)
    assert list_features(fitted) == list(columns)
    decoded = decode_target(fitted.target, np.eye(len(labels))[features.targets])
    np.testing.assert_array_equal(decoded.astype(kinds.dtype), kinds)


def test_unseen_missing_and_extreme_values_have_defined_results() -> None:
    _, fitted = fit(COLUMNS)
    new = {
        "INCOME": np.array([1e308, np.nan, -1e30]),
        "area": np.array(["west", None, "NORTH"], object),
        "garden": np.array(["no", "Yes", "shared"], object),
        "pair": np.zeros((3, 2)),
    }
    inputs, income = apply_preprocessing(fitted, new), fitted.columns[0]
    assert inputs[:, 0] == pytest.approx([income.limit, (income.median - income.mean) / income.scale, -income.limit])
    assert 5 <= income.limit <= 10
    assert inputs[:, 1:5].tolist() == [[0, 0, 0, 0], [0, 0, 0, 1], [0, 1, 0, 0]]
    assert count_unseen(fitted, new) == {"area": 1, "garden": 1}
    assert apply_preprocessing(fitted, {**new, "area": np.ones(3)})[:, 1].tolist() == [1, 1, 1]
    assert encode_target(fitted, np.array([1e300])).tolist() == [1e6]


@pytest.mark.parametrize(
    "change, why",
    [
        ({"income": None}, "does not have: 'income'"),
        ({"income": np.full(ROWS, "high", object)}, "'income' was numeric"),
        ({"pair": np.zeros(ROWS)}, "'pair' has a different shape"),
    ],
)
def test_error_names_the_incompatible_column(change, why: str) -> None:
    columns = {name: values for name, values in {**COLUMNS, **change}.items() if values is not None}
    with pytest.raises(Invalid, match=why):
        apply_preprocessing(fit(COLUMNS)[1], columns)


def test_preprocessed_images_and_texts_match_the_stored_data_set() -> None:
    images = random.integers(20, 200, (ROWS, 6, 5, 3), np.uint8)
    _, fitted = fit({"image": images, "class": COLUMNS["garden"]}, "class", has_classes=True)
    np.testing.assert_allclose(apply_preprocessing(fitted, {"image": images}), images.transpose(0, 3, 1, 2) / 255, 1e-3)
    text = parse_preprocessing(encode_preprocessing(TextPreprocessing(4, 256, has_tokenizer=False)))
    assert apply_preprocessing(text, {"text": np.arange(12)}).tolist() == list(range(9))


@pytest.mark.parametrize(
    "change",
    [
        lambda file: file.update(format="preprocessing/2"),
        lambda file: file.update(kind=["table"]),
        lambda file: file.update(columns=[]),
        lambda file: file["columns"][0].update(scale=0),
        lambda file: file["columns"][0].update(mean=True),
        lambda file: file["columns"][0].update(name="a\x1b[2J"),
        lambda file: file["columns"][1].update(categories=["a", "a"]),
        lambda file: file["target"].update(classes=["a", "b"]),
    ],
)
def test_malformed_preprocessing_file_is_rejected(change) -> None:
    document = json.loads(encode_preprocessing(fit(COLUMNS)[1]))
    change(document)
    with pytest.raises(Invalid):
        parse_preprocessing(json.dumps(document).encode())


def test_edited_preprocessing_file_is_linked_by_its_new_cid(tmp_path: Path) -> None:
    folder = extract_public_rows_project(tmp_path, "table")
    saved = load_artefacts(folder)
    assert parse_metadata(saved.metadata).preprocessing_cid == compute_cid(saved.preprocessing)
    edited = saved.preprocessing.replace(b'"size"', b'"floor area"')
    assert edited != saved.preprocessing
    (folder / "preprocessing.json").write_bytes(edited)
    assert parse_metadata(load_artefacts(folder).metadata).preprocessing_cid == compute_cid(edited)


def encode_with_spellings(spellings: dict[str, object]) -> bytes:
    target = {"name": "y", "classes": ["a b", "c"]}
    table = {"kind": "table", "raw": True, "columns": [{"type": "number", "name": "x"}], "target": target}
    return json.dumps({"format": "preprocessing/5", **table, "spellings": spellings}).encode()


def test_prediction_has_the_hosts_spelling_of_its_class() -> None:
    parsed = parse_preprocessing(encode_with_spellings({"a b": "a\nb"}))

    assert parsed.target.classes == ("a b", "c")
    assert decode_target(parsed.target, np.eye(2)).tolist() == ["a\nb", "c"]
    assert parse_preprocessing(encode_preprocessing(parsed)) == parsed


@pytest.mark.parametrize("spellings", [{"d": "d "}, {"c": "a b"}, {"a b": "a\x1bb"}, {"c": 1}])
def test_spelling_must_be_its_class_without_control_codes(spellings: dict[str, object]) -> None:
    with pytest.raises(Invalid, match="a spelling"):
        parse_preprocessing(encode_with_spellings(spellings))
