"""`python -m devnet.diamonds FOLDER`: the offline part of the demo's competition.

The owner runs `project init --holdout 0.45 --prize "2 ETH"`, which trains the default baseline. The entrants fit models
of three libraries on the public rows, and import them. They beat the baseline with one derived column.
"""

import sys
import time
from pathlib import Path
from typing import Any, cast

from lightgbm import LGBMClassifier
from pandas import DataFrame
from safetensors.numpy import load
from sklearn.compose import make_column_selector, make_column_transformer
from sklearn.neural_network import MLPClassifier
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import FunctionTransformer, OneHotEncoder, StandardScaler
from sklearn.tree import DecisionTreeClassifier
from xgboost.sklearn import XGBClassifier

from devnet.diamonds import (
    CHEAT,
    COLUMN,
    HOLDOUT,
    LIGHTGBM,
    MEMORIZER,
    NETWORK,
    NEW_ROWS,
    NEW_ROWS_FILE,
    PRIZE,
    PROJECT_FOLDER,
    TABLE,
    XGBOOST,
    locate_model,
)
from zarathustra.authoring.competitions.creation import Options, init_competition
from zarathustra.converters import import_model
from zarathustra.drafting.tensors import INPUT, TARGET
from zarathustra.formats.open_architecture import parse_open_architecture
from zarathustra.formats.preprocessing import RawPreprocessing, parse_preprocessing
from zarathustra.kinds.table.files import build_frame
from zarathustra.sdk.projects.folder import PREPROCESSING


def prepare(work: Path) -> None:
    header, *rows = TABLE.read_text(encoding="utf-8").splitlines(keepends=True)
    (work / TABLE.name).write_text("".join([header, *rows[:-NEW_ROWS]]), encoding="utf-8")
    (work / NEW_ROWS_FILE).write_text("".join([header, *rows[-NEW_ROWS:]]), encoding="utf-8")
    options = Options(deadline=int(time.time()), holdout=HOLDOUT, target=COLUMN, prize=PRIZE)
    artefacts = init_competition(work / PROJECT_FOLDER, work / TABLE.name, options).artefacts
    architecture, public = parse_open_architecture(artefacts.architecture), load(artefacts.data)
    table = cast(RawPreprocessing, parse_preprocessing((work / PROJECT_FOLDER / PREPROCESSING).read_bytes()))
    frame = build_frame(table, public[INPUT])  # what `project pull` gives them
    for entrant, model in build_models().items():
        content = import_model(model.fit(frame, public[TARGET]), architecture, rows=public, preprocessing=table)
        locate_model(work, entrant).write_bytes(content)
    locate_model(work, CHEAT).write_bytes(artefacts.parameters)


def add_elongation(rows: DataFrame) -> DataFrame:
    """Add a diamond's length minus its width. Trees split on one column at a time, so they miss this difference."""
    return rows.assign(elongation=rows["x"] - rows["y"])


def build_models() -> dict[str, Any]:
    categories = (OneHotEncoder(handle_unknown="ignore"), make_column_selector(dtype_include="category"))
    encoder = make_column_transformer(categories, remainder=StandardScaler())
    proportions = make_column_transformer((StandardScaler(), ["depth", "table", "elongation"]))
    network = MLPClassifier(hidden_layer_sizes=(32,), learning_rate_init=0.01, tol=0.002, random_state=0)
    xgboost = XGBClassifier(n_estimators=12, max_depth=3, enable_categorical=True)
    lightgbm = LGBMClassifier(n_estimators=70, learning_rate=0.06, num_leaves=10, n_jobs=1, verbose=-1)
    return {
        NETWORK: make_pipeline(FunctionTransformer(add_elongation), proportions, network),
        XGBOOST: make_pipeline(FunctionTransformer(add_elongation), xgboost),
        LIGHTGBM: make_pipeline(FunctionTransformer(add_elongation), lightgbm),
        MEMORIZER: make_pipeline(encoder, DecisionTreeClassifier(random_state=0)),
    }


if __name__ == "__main__":
    prepare(Path(sys.argv[1]))
