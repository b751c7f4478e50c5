"""Tests that a Polars frame is read as the same pandas frame is."""

from pathlib import Path

import numpy as np
import pytest
from sklearn.linear_model import Ridge

from tests.kit.shops import SALES, TABLE
from tests.kit.table_competitions import create
from zarathustra import Invalid, OpenFolder
from zarathustra.formats.preprocessing import SentencePreprocessing, Target
from zarathustra.kinds.loading import load_table
from zarathustra.kinds.sentences.inputs import read_sentences

pl = pytest.importorskip("polars")
ROWS = TABLE.assign(digits=TABLE.units.astype(str), is_cheap=TABLE.price < 3, y=SALES)


def test_eager_and_lazy_frames_give_the_columns_of_pandas() -> None:
    frame = pl.from_pandas(ROWS).with_columns(pl.col("margin").fill_null(np.nan), pl.col("opened").cast(pl.Date))
    for source in (frame, frame.lazy()):
        np.testing.assert_equal(load_table(source, "y").columns, load_table(ROWS, "y").columns)


def test_frames_can_be_hosted_predicted_and_compared(tmp_path: Path) -> None:
    frame = pl.concat([pl.from_pandas(ROWS), pl.from_pandas(ROWS.assign(price=ROWS.price + 0.05))])
    hosted = create(tmp_path, frame.drop("sold", "opened"))
    assert hosted.predictor.predict(frame[: len(ROWS)]).to_csv() == hosted.predictor.predict(ROWS).to_csv()
    rows = pl.read_parquet(hosted.folder / "train.parquet")
    model = Ridge().fit(x := rows.select("price", "units"), rows["y"])
    if not hasattr(model, "feature_names_in_"):  # scikit-learn 1.6 takes a frame of Polars 2 for an array
        with pytest.raises(Invalid, match="fit it on a pandas DataFrame"):
            OpenFolder(hosted.folder).save(model, fitted_on=x)
        model.fit(x.to_pandas(), rows["y"])
    OpenFolder(hosted.folder).save(model, fitted_on=x)
    with pytest.raises(Invalid, match="other values in 'units' than"):
        OpenFolder(hosted.folder).save(model, fitted_on=x.with_columns(pl.col("units").log1p()))


def test_series_is_a_list_of_sentences() -> None:
    columns, _ = read_sentences(SentencePreprocessing("text", 8, 9, 0, "", Target("y")), pl.Series(["fine", None]))
    assert columns["text"].tolist() == ["fine", None]
