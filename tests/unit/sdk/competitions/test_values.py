"""Tests that different values stay different in a competition, and that every merge or loss is reported."""

from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from PIL import Image

from tests.kit.features import build_features
from tests.kit.table_competitions import create
from zarathustra.core.errors import Invalid
from zarathustra.formats.preprocessing import encode_preprocessing, parse_preprocessing
from zarathustra.kinds.fitting import fit_features
from zarathustra.kinds.loading import load_table

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")

ROWS = 1_000
random = np.random.default_rng(0)
X, KINDS = random.uniform(-2, 2, ROWS).round(3), random.integers(3, size=ROWS)


def build_rows(values: list) -> pd.DataFrame:
    """Return a table whose target depends on which of three values the column `kind` has."""
    return pd.DataFrame({"x": X, "kind": np.array(values)[KINDS], "y": X + 3 * KINDS})


def test_similar_values_stay_different_by_every_route(tmp_path: Path) -> None:
    similar = {
        "genotype": ["AA", "Aa", "aa"],
        "mixed case": ["AABB", "AaBb", "aabb"],
        "barcode": [4006381333901, 4006381333902, 4007381333901],
        "barcode with gaps": [4006381333901, 4006381333902, np.nan],
        "beyond float64": [1234567890123456789, 1234567890123456790, 1234567890123456791],
    }
    kinds = np.random.default_rng(1).integers(3, size=(len(similar), ROWS))
    rows = pd.DataFrame({name: np.array(similar[name])[one] for name, one in zip(similar, kinds, strict=True)})
    rows["y"] = kinds.sum(axis=0)
    rows.to_csv(tmp_path / "rows.csv", index=False)
    competition = create(tmp_path, tmp_path / "rows.csv")
    assert competition.public[list(similar)].nunique(dropna=False).tolist() == [3] * len(similar)
    assert load_table(rows, "y").columns["beyond float64"][0] == str(rows["beyond float64"][0])
    for source in (rows, tmp_path / "rows.csv"):
        np.testing.assert_allclose(competition.predictor.predict(source).values, rows["y"], atol=0.05)
    own = competition.predictor.predict(competition.folder / "train.parquet")
    np.testing.assert_allclose(own.values, competition.public["y"], atol=0.05)
    np.testing.assert_allclose(competition.run_onnx(rows)[0], rows["y"], atol=0.05)


@pytest.mark.parametrize("is_fixed", [False, True])
def test_classes_that_differ_in_case_are_not_merged(tmp_path: Path, is_fixed: bool) -> None:
    rows = pd.DataFrame({"x": KINDS + X / 100, "y": np.array(["Polish", "other", "polish"])[KINDS]})
    competition = create(tmp_path, rows, is_fixed=is_fixed, kept=["x"])
    assert competition.draft.notes["kept apart, although only case differs"] == "'Polish' and 'polish' in y"
    assert competition.predictor.predict(rows).values.tolist() == rows["y"].tolist()
    assert competition.run_onnx(rows)[0].tolist() == rows["y"].tolist()


def test_image_folders_that_differ_in_case_are_different_classes(tmp_path: Path) -> None:
    for name, shade in (("A", 0), ("a", 255)):
        (tmp_path / name).mkdir()
        Image.new("L", (4, 4), shade).save(tmp_path / name / "1.png")
    fitted = build_features(load_table(tmp_path, None)).preprocessing
    assert parse_preprocessing(encode_preprocessing(fitted)).target.classes == ("A", "a")


def test_merged_spellings_and_rounded_numbers_are_named() -> None:
    rows = build_rows(["north", "NORTH", "south"]).assign(count=2**30 + random.integers(10**5, size=ROWS))
    features = fit_features(load_table(rows, "y"), np.arange(ROWS), has_classes=False, is_raw=True)
    assert len(features.preprocessing.columns[1].categories) == 2
    assert parse_preprocessing(encode_preprocessing(features.preprocessing)) == features.preprocessing
    assert features.notes["merged spellings"] == "'NORTH' and 'north' in kind"
    assert features.notes["rounded to float32"].startswith("count (")


def test_target_that_loses_digits_is_rejected_unless_a_class_loses_few(tmp_path: Path) -> None:
    rows = pd.DataFrame({"x": X, "y": X + 1e6})
    assert "Subtract an offset such as 99999" in create(tmp_path / "1", rows, is_invited=True).draft.warnings[0]
    for table, is_class in ((rows, False), (rows.assign(y=X + 1e9), True)):
        with pytest.raises(Invalid, match="rounds the target 'y'"):
            create(tmp_path / "2", table, is_invited=is_class)


def test_category_that_pandas_reads_as_missing_is_reported(tmp_path: Path) -> None:
    build_rows(["Brick", "None", "Stone"]).to_csv(path := tmp_path / "rows.csv", index=False)
    predictor = create(tmp_path, path, kept=["x", "kind"]).predictor
    with pytest.warns(UserWarning, match="keep_default_na=False"):
        assert predictor.predict(pd.read_csv(path)).unseen == {"kind": (KINDS == 1).sum()}
    as_advised = predictor.predict(pd.read_csv(path, keep_default_na=False, na_values=[""]))
    assert not as_advised.unseen
    np.testing.assert_array_equal(as_advised.values, predictor.predict(path).values)


@pytest.mark.parametrize(("codes", "note"), [(["01", "1", "2"], "code ('01' and '1')"), (["01", "02", "10"], None)])
def test_codes_that_are_the_same_number_are_reported(codes: list[str], note: str | None, tmp_path: Path) -> None:
    pd.DataFrame({"code": codes, "y": [1, 2, 3]}).to_csv(path := tmp_path / "rows.csv", index=False)
    table = load_table(path, "y")
    assert table.notes.get("merged, if only leading zeros differ") == note
