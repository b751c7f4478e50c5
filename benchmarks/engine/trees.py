"""CPU time of tree ensembles on the float32 engine, beside their own library, ONNX Runtime and lleaves, on one thread.

    python -m benchmarks.engine.trees

The models learn from the demo's table of diamonds, with 5 % of its values removed, or from a generated table with
large categories. ONNX Runtime runs our export.
The compiler lleaves is timed on LightGBM's regressors if it is installed (with llvmlite 0.43).
"""

import os
import time
from collections.abc import Callable, Iterator
from functools import partial
from importlib import import_module
from importlib.util import find_spec
from itertools import chain
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

os.environ["ORT_DISABLE_TELEMETRY"] = "1"  # read at import

import numpy as np
from catboost import CatBoost, CatBoostClassifier, CatBoostRegressor, Pool
from lightgbm import LGBMClassifier, LGBMRegressor
from numpy.typing import NDArray
from onnxruntime import InferenceSession, SessionOptions
from pyarrow.csv import read_csv
from sklearn.ensemble import HistGradientBoostingClassifier, RandomForestRegressor
from threadpoolctl import threadpool_limits
from xgboost.sklearn import XGBClassifier

from benchmarks.engine.avx2 import repeat_with_avx2
from tests.kit.customers import CATEGORIES, TARGET, build_boosters, generate_customers
from tools.paths import ROOT
from zarathustra.converters import import_model
from zarathustra.formats.architecture import Input
from zarathustra.formats.model_file import read_model
from zarathustra.formats.open_architecture import OpenArchitecture, Output
from zarathustra.formats.ops.open_ops import OPEN_OPERATIONS
from zarathustra.kinds.export import export_network
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.float32.native import load_kernels

TURNS: Final = 7
ROWS: Final = 8192  # in one timed call

Array = NDArray[Any]


def main() -> None:
    print(f"CPU ms for {ROWS:,} rows, minimum of {TURNS} alternating turns; kernels: {load_kernels().name}\n")
    print("model                          trees  float32  library  ONNX Runtime  lleaves")
    with threadpool_limits(1):
        for name, model, x in chain(train_models(), train_with_categories()):
            trees, runners = build_runners(model, np.resize(x, (ROWS, x.shape[1])))
            times = (f"{ms:{width}.1f}" for ms, width in zip(measure(runners), (8, 8, 13, 8), strict=False))
            print(f"{name:29} {trees:6}", *times, flush=True)


def train_models() -> Iterator[tuple[str, Any, Array]]:
    table = read_csv(ROOT / "devnet/diamonds/diamonds.csv").to_pandas()
    for name in ("cut", "color", "clarity"):
        table[name] = table[name].astype("category").cat.codes
    cut, price = table.pop("cut").to_numpy(), table.pop("price").to_numpy()
    categories = [table.columns.get_loc(name) for name in ("color", "clarity")]
    x = table.to_numpy(np.float32)
    x[np.random.default_rng(0).random(x.shape) < 0.05] = np.nan

    catboost = {"iterations": 500, "thread_count": 1, "verbose": False, "allow_writing_files": False}
    yield "CatBoost, regression", CatBoostRegressor(**catboost).fit(x, price), x
    yield "CatBoost, 5 classes", CatBoostClassifier(**catboost).fit(x, cut), x
    lightgbm: dict[str, Any] = {"n_jobs": 1, "verbose": -1}
    yield "LightGBM, 5 classes", LGBMClassifier(**lightgbm).fit(x, cut), x
    yield "  with categories", LGBMClassifier(**lightgbm).fit(x, cut, categorical_feature=categories), x
    yield "LightGBM, regression", LGBMRegressor(**lightgbm).fit(x, price), x
    yield "  with 255 leaves", LGBMRegressor(num_leaves=255, min_child_samples=5, **lightgbm).fit(x, price), x
    yield "XGBoost, 5 classes", XGBClassifier(n_jobs=1).fit(x, cut), x
    yield "HistGradientBoosting", HistGradientBoostingClassifier(random_state=0).fit(x, cut), x
    yield "random forest, regression", RandomForestRegressor(random_state=0).fit(x, price), x


def train_with_categories() -> Iterator[tuple[str, Any, Array]]:
    for count in (20, 40, 400, 4000):
        table = generate_customers(max(ROWS, 20 * count), {**CATEGORIES, "city": count, "product": 20})
        y, positions = table.pop(TARGET), [table.columns.get_loc(name) for name in CATEGORIES]
        x = table.assign(**{name: table[name].cat.codes for name in CATEGORIES}).to_numpy(np.float32)
        lightgbm = build_boosters(100)["LightGBM"].fit(x, y, categorical_feature=positions)
        yield f"LightGBM, {count:,} categories", lightgbm, x
        if count == CATEGORIES["city"]:
            catboost = build_boosters(500)["CatBoost"].set_params(cat_features=positions)
            yield f"CatBoost, {count:,} categories", catboost.fit(build_pool(x, positions, y)), x


def build_pool(x: Array, categories: list[int], y: Any = None) -> Any:
    cells = x.astype(object)
    cells[:, categories] = x[:, categories].astype(int)
    return Pool(cells, y, cat_features=categories)


def build_runners(model: Any, x: Array) -> tuple[int, list[Callable[[], object]]]:
    """Return the number of trees, and a call of each engine. The import checks our predictions."""
    output = Output("y", (max(1, len(getattr(model, "classes_", ()))),))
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
    runners: list[Callable[[], object]] = [partial(graph.run, {"x": x}), bind_library(model, x)]
    runners.append(partial(session.run, None, {"x": x}))
    if isinstance(model, LGBMRegressor) and find_spec("lleaves"):
        runners.append(compile_with_lleaves(model, x))
    return trees, runners


def bind_library(model: Any, x: Array) -> Callable[[], object]:
    """Return the library's `predict`. CatBoost gets its fastest input, a `Pool` that is built beforehand."""
    if isinstance(model, CatBoost):
        pool = build_pool(x, model.get_cat_feature_indices())
        return partial(model.predict, pool, prediction_type="RawFormulaVal", thread_count=1)
    return partial(model.predict, x)


def compile_with_lleaves(model: Any, x: Array) -> Callable[[], object]:
    with TemporaryDirectory() as folder:
        model.booster_.save_model(path := Path(folder, "model.txt"))
        compiled = import_module("lleaves").Model(str(path))
        compiled.compile()
    return partial(compiled.predict, x.astype(np.float64), n_jobs=1)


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
    repeat_with_avx2()
