"""The tables of `luck`, with the predictions of a baseline and of honest entrants on each. Models are fitted once."""

import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import lightgbm
import numpy as np
from safetensors.numpy import load
from sklearn.model_selection import cross_val_predict

from benchmarks.competitions.entrants import fit_forest, fit_lightgbm, fit_xgboost
from benchmarks.competitions.real_tables import load_frame, predict
from zarathustra.authoring.competitions.creation import build_competition
from zarathustra.authoring.competitions.hidden_rows import encode_rows
from zarathustra.datasets.sources import load_fitted_rows
from zarathustra.drafting.baselines.network_training import has_classes
from zarathustra.drafting.baselines.problem import find_scale
from zarathustra.drafting.labels import Encoded, to_encoded
from zarathustra.drafting.options import Options
from zarathustra.formats.preprocessing import Array, RawPreprocessing, parse_preprocessing
from zarathustra.kinds.table.files import build_frame

GIVEN_ROWS, POOL_ROWS = 7_000, 45_000
MIN_PROBABILITY: Final = 1e-3  # a forest predicts 0
FLIGHT: Final = ["month", "day", "sched_dep_time", "sched_arr_time", "carrier", "origin", "dest", "distance"]
MOVIE: Final = ["year", "length", "budget", "votes", "Action", "Animation", "Comedy", "Drama", "Documentary", "Short"]
STOP: Final = ["problem", "MDC", "preRace", "race", "gender", "lat", "long", "policePrecinct", "neighborhood"]


@dataclass(frozen=True)
class Table:
    """A table of an R package. With `is_by_time`, the models train on its first days, and are tested on later ones."""

    package: str
    name: str
    target: str
    prepare: Callable[[Any], Any] = lambda rows: rows
    has_classes: bool = False
    is_by_time: bool = False

    @property
    def label(self) -> str:
        label = f"{self.name}.{self.target}"
        return f"{label}-by-time" if self.is_by_time else label


def select_delays(flights: Any) -> Any:
    return flights[[*FLIGHT, "arr_delay"]]


def mark_late(flights: Any) -> Any:
    return flights[FLIGHT].assign(late=1 * (flights.arr_delay.dropna() > 15))


TUNING_TABLES: Final = (
    Table("ggplot2", "diamonds", "price"),
    Table("AER", "CPS1988", "wage"),
    Table("stevedata", "gss_wages", "realrinc"),
    Table("nycflights13", "flights", "arr_delay", select_delays),
    Table("nycflights13", "flights", "late", mark_late, has_classes=True),
    Table("stevedata", "TV16", "votetrump", lambda rows: rows.drop(columns="uid"), has_classes=True),
    Table("AER", "Fertility", "morekids", has_classes=True),
    Table("nycflights13", "flights", "arr_delay", select_delays, is_by_time=True),
    Table("nycflights13", "flights", "late", mark_late, has_classes=True, is_by_time=True),
    Table("Ecdat", "DoctorContacts", "mdu"),
    Table("Ecdat", "HI", "whi", has_classes=True),
    Table("mlmRev", "Chem97", "score", lambda rows: rows.drop(columns=["student", "school"]), has_classes=True),
)
# These were chosen after the rule, and before any result on them was known.
OTHER_TABLES: Final = (
    Table("Ecdat", "BudgetFood", "wfood"),
    Table("ggplot2movies", "movies", "rating", lambda rows: rows[[*MOVIE, "rating"]]),
    Table("carData", "MplsStops", "personSearch", lambda rows: rows[[*STOP, "personSearch"]], has_classes=True),
    # The next three also had to have three entrants with a true gain above 1 %. The first three candidates did.
    Table("dslabs", "movielens", "rating", lambda rows: rows.drop(columns=["title", "genres", "timestamp"])),
    Table("sampleSelection", "nlswork", "ln_wage"),
    Table("DAAG", "nassCDS", "dead", lambda rows: rows.drop(columns=["caseid", "injSeverity"]), has_classes=True),
)


@dataclass(frozen=True)
class Field:
    """The pool of rows from which test sets are drawn, and each model's outputs on it, as rows × columns.

    `sizes` has the error that an attacker expects in each row of a regression, and else ones. `days` numbers each row's
    day, and is empty unless the rows are in time order.
    """

    inputs: Array
    targets: Array
    sizes: Array
    days: Array
    scale: Array
    baseline: Array
    entrants: Array


def load_field(table: Table, cache: Path, folder: Path | None) -> Field:
    """Return a table's predictions from the cache. The models are fitted if they are not there."""
    if not (path := cache / f"{table.label}.npz").exists():
        cache.mkdir(parents=True, exist_ok=True)
        np.savez(path, **vars(fit_field(table, table.prepare(load_frame(table.package, table.name, folder)))))
    return Field(**np.load(path))


def fit_field(table: Table, frame: Any) -> Field:
    frame = frame.dropna(subset=table.target).sample(frac=1, random_state=0)[: GIVEN_ROWS + POOL_ROWS]
    if table.is_by_time:
        frame = frame.sort_values(["month", "day"], kind="stable")
    given, others = frame[:GIVEN_ROWS], frame[GIVEN_ROWS:]
    options: Any = {"target": table.target, "has_classes": table.has_classes, "prize": "2 ETH", "holdout": 0.01}
    options["metric"] = "log-loss" if table.has_classes else "rmse"
    draft = build_competition(given, Options(deadline=int(time.time()), **options))
    fitted = parse_preprocessing(draft.artefacts.preprocessing)
    assert isinstance(fitted, RawPreprocessing)
    columns = load_fitted_rows(others, fitted, {table.target: "text" if table.has_classes else "number"})
    public, pool = to_encoded(load(draft.artefacts.data)), encode_rows(fitted, columns, table.target, {})

    baseline = to_columns(predict(draft, draft.artefacts.parameters, pool))
    entrants = predict_entrants(fitted, public, pool)
    blend = np.mean(entrants, axis=0)
    return Field(
        inputs=pool.inputs,
        targets=pool.targets.reshape(-1, 1).astype(float),
        sizes=np.ones((len(baseline), 1)) if table.has_classes else predict_error_sizes(public, pool),
        days=others.groupby(["month", "day"]).ngroup().to_numpy() if table.is_by_time else np.empty(0, int),
        scale=np.array(find_scale(draft.artefacts.architecture)),
        baseline=baseline,
        entrants=np.array([*entrants, blend, (blend + baseline) / 2, *predict_experts(blend, baseline, pool, table)]),
    )


def to_columns(outputs: Array) -> Array:
    """Return the outputs with one logit for two classes."""
    return np.diff(outputs) if outputs.shape[1] == 2 else outputs


def predict_entrants(fitted: RawPreprocessing, public: Encoded, pool: Encoded) -> list[Array]:
    rows, targets, later = build_frame(fitted, public.inputs), public.targets, build_frame(fitted, pool.inputs)
    cut = round(0.8 * len(rows))
    models = fit_lightgbm(rows, targets, cut), fit_xgboost(rows, targets, cut), fit_forest(rows, targets)
    if has_classes(targets):
        return [to_columns(np.log(model.predict_proba(later).clip(MIN_PROBABILITY))) for model in models]
    return [model.predict(later)[:, None] for model in models]


def predict_experts(blend: Array, baseline: Array, pool: Encoded, table: Table) -> list[Array]:
    """Return an entrant with more data, and its mean with the baseline. Each half of the pool trains for the other."""
    if table.is_by_time:  # nobody has rows from the test period
        return []
    width, outputs, is_even = blend.shape[1], blend.copy(), np.arange(len(blend)) % 2 == 0
    objective = "multiclass" if width > 1 else "binary" if table.has_classes else "l2"
    settings = {"objective": objective, "num_class": width, "learning_rate": 0.05, "num_leaves": 12}
    settings |= {"min_data_in_leaf": 60, "verbose": -1, "num_threads": 1}
    for fold in (is_even, ~is_even):
        rows = lightgbm.Dataset(pool.inputs[fold], pool.targets[fold], init_score=blend[fold].squeeze())
        corrections = lightgbm.train(settings, rows, 80).predict(pool.inputs[~fold], raw_score=True)
        outputs[~fold] += np.reshape(corrections, (-1, width))
    return [outputs, (outputs + baseline) / 2]


def predict_error_sizes(public: Encoded, pool: Encoded) -> Array:
    """Learn from the public rows where errors are large, because noise gains most there."""
    model = lightgbm.LGBMRegressor(n_jobs=1, verbose=-1, num_leaves=8)
    errors = np.abs(cross_val_predict(model, public.inputs, public.targets, cv=3) - public.targets)
    return np.asarray(model.set_params(objective="poisson").fit(public.inputs, errors).predict(pool.inputs))[:, None]
