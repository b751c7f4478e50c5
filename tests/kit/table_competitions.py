"""Small competitions on generated tables, and the ways in which their users read and predict rows."""

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest
from onnxruntime import InferenceSession

from tests.kit.short_boosting import shorten_boosting
from zarathustra.authoring.competitions.creation import Draft, Options, init_competition
from zarathustra.sdk.inference.loading import load_predictor
from zarathustra.sdk.inference.predictor import Predictor


@dataclass(frozen=True)
class TableCompetition:
    folder: Path
    draft: Draft

    @property
    def public(self) -> pd.DataFrame:
        return pd.read_parquet(self.folder / "train.parquet")

    @property
    def predictor(self) -> Predictor:
        return load_predictor(self.folder)

    @property
    def format(self) -> str:
        return str(json.loads(self.draft.artefacts.preprocessing)["format"])

    def run_onnx(self, rows: pd.DataFrame) -> list[Any]:
        """Run the exported baseline with the inputs that the guide "Using a model" builds."""
        session, inputs = InferenceSession(self.predictor.to_onnx()), {}
        dates = json.loads(session.get_modelmeta().custom_metadata_map["dates"])
        for column in session.get_inputs():
            values = rows[column.name]
            if column.name in dates:
                values = (pd.to_datetime(values, utc=True) - pd.Timestamp(0, tz="UTC")).dt.total_seconds()
            is_text = column.type == "tensor(string)"
            inputs[column.name] = (
                values.astype("string").fillna("").to_numpy(object) if is_text else values.to_numpy(np.float64)
            )
        return list(session.run(None, inputs))


def create(folder: Path, data: Any, **options: Any) -> TableCompetition:
    """Create a competition whose target is `y`. Its baseline is linear, which is fastest, unless you name another."""
    defaults = {"deadline": 4_000_000_000, "target": "y", "baseline": "linear"}
    chosen = Options(**defaults | options)
    with pytest.MonkeyPatch.context() as patch:
        if chosen.baseline == "linear":  # then boosted trees only add a row to the summary
            shorten_boosting(patch)
        return TableCompetition(folder / "project", init_competition(folder / "project", data, chosen))
