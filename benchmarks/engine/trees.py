"""CPU time of tree ensembles on the float32 engine, beside their own library and ONNX Runtime, on one thread.

    python -m benchmarks.engine.trees

The models learn from the demo's table of diamonds, with 5 % of its values removed. ONNX Runtime runs our export.
"""

import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, Final

import numpy as np
from lightgbm import LGBMClassifier, LGBMRegressor
from numpy.typing import NDArray
from onnxruntime import InferenceSession, SessionOptions
from pyarrow.csv import read_csv
from sklearn.ensemble import HistGradientBoostingClassifier, RandomForestRegressor
from threadpoolctl import threadpool_limits
from xgboost import XGBClassifier

from tools.paths import ROOT
from zarathustra.formats.architecture import Input
from zarathustra.formats.model_file import read_model
from zarathustra.formats.open_architecture import OpenArchitecture, Output
from zarathustra.formats.ops.open_ops import OPEN_OPERATIONS
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.float32.native import load_kernels
from zarathustra.scoring.onnx_export.export import export_network
from zarathustra.sdk.converters import import_model

TURNS: Final = 7
ROWS: Final = 8192  # in one timed call

Array = NDArray[Any]


def main() -> None:
    print(f"CPU ms for {ROWS:,} rows, minimum of {TURNS} alternating turns; kernels: {load_kernels().name}\n")
    print("model                          trees  float32  library  ONNX Runtime")
    with threadpool_limits(1):
        for name, model, x in train_models():
            trees, runners = build_runners(model, np.resize(x, (ROWS, x.shape[1])))
            ours, library, runtime = measure(runners)
            print(f"{name:29} {trees:6} {ours:8.0f} {library:8.0f} {runtime:13.0f}", flush=True)


def train_models() -> Iterator[tuple[str, Any, Array]]:
    table = read_csv(ROOT / "devnet/diamonds/diamonds.csv").to_pandas()
    for name in ("cut", "color", "clarity"):
        table[name] = table[name].astype("category").cat.codes
    cut, price = table.pop("cut").to_numpy(), table.pop("price").to_numpy()
    categories = [table.columns.get_loc(name) for name in ("color", "clarity")]
    x = table.to_numpy(np.float32)
    x[np.random.default_rng(0).random(x.shape) < 0.05] = np.nan

    lightgbm: dict[str, Any] = {"n_jobs": 1, "verbose": -1}
    yield "LightGBM, 5 classes", LGBMClassifier(**lightgbm).fit(x, cut), x
    yield "  with categories", LGBMClassifier(**lightgbm).fit(x, cut, categorical_feature=categories), x
    yield "LightGBM, regression", LGBMRegressor(**lightgbm).fit(x, price), x
    yield "  with 255 leaves", LGBMRegressor(num_leaves=255, min_child_samples=5, **lightgbm).fit(x, price), x
    yield "XGBoost, 5 classes", XGBClassifier(n_jobs=1).fit(x, cut), x
    yield "HistGradientBoosting", HistGradientBoostingClassifier(random_state=0).fit(x, cut), x
    yield "random forest, regression", RandomForestRegressor(random_state=0).fit(x, price), x


def build_runners(model: Any, x: Array) -> tuple[int, list[Callable[[], object]]]:
    """Return the number of trees, and a call of each of the three. The import checks our predictions."""
    output = Output("y", (len(getattr(model, "classes_", [0])),))
    inputs = (Input("x", x.shape[1:], is_integer=False),)
    project = OpenArchitecture(inputs, (output,), frozenset(OPEN_OPERATIONS), max_bytes=2**27, max_work=10**9)
    architecture, tensors = read_model(project, import_model(model, project, rows=x))
    options = SessionOptions()
    options.intra_op_num_threads = 1
    session = InferenceSession(export_network(architecture, tensors), options)
    graph = build_graph(architecture, tensors)
    (ours,) = graph.run({"x": x}).values()
    np.testing.assert_allclose(session.run(None, {"x": x})[0], ours, atol=1e-5 * np.abs(ours).max())
    trees = sum(len(values) for name, values in tensors.items() if name.endswith(".tree_splits"))
    return trees, [partial(graph.run, {"x": x}), partial(model.predict, x), partial(session.run, None, {"x": x})]


def measure(runners: list[Callable[[], object]]) -> list[float]:
    best = [float("inf")] * len(runners)
    for _ in range(TURNS):
        for number, run in enumerate(runners):
            started = time.process_time()
            run()
            best[number] = min(best[number], 1000 * (time.process_time() - started))
    return best


if __name__ == "__main__":
    main()
