"""Generates the LightGBM training script of a table on which any model can enter."""

import re
from collections.abc import Mapping
from typing import Final

from zarathustra.formats.metrics import Metric, Objective
from zarathustra.formats.preprocessing import RawPreprocessing, list_features, list_targets
from zarathustra.starter_kit.scripts import VALIDATE, Script, Step, build_import_step

MAX_ROUNDS: Final = 3_000
MAX_TREES: Final = 12_000  # of all classes or targets together; these fit the default ceilings
LARGE_TABLE: Final = 500_000  # cells; smaller tables train fastest on one core
NARROW_TABLE: Final = 8  # columns; with so few, a tree that lacks some of them cannot learn their interactions
UNUSABLE_NAME: Final = re.compile(r'[\[\]{}",:]')  # LightGBM refuses these characters in a column's name
DAY_PARTS: Final = ("year", "month", "day", "day_of_week", "day_of_year")
REGRESSION_LOSSES: Final[Mapping[Objective, str]] = {
    Objective.SQUARED_ERROR: "l2",
    Objective.SQUARED_LOG_ERROR: "l2",
    Objective.ABSOLUTE_ERROR: "l1",
    Objective.RELATIVE_ERROR: "mape",
}

IMPORTS: Final = """
from pathlib import Path

{packages}

from zarathustra import OpenFolder
"""

SETTINGS: Final = """\
FOLDER = {{folder}}  # the project's files
MAX_ROUNDS = {rounds}
PARAMETERS = dict(
    {objective},
    learning_rate=0.03,
    num_leaves=20,
    min_data_in_leaf=10,
    feature_fraction={feature_fraction},
    num_threads={threads},
    verbose=-1,
)"""

RENAMING: Final = (
    'rows.columns = [f"Column_{number}" for number in range(rows.shape[1])]  # LightGBM refuses some of the real names'
)
CALENDAR: Final = """\
    for name in {names!r}:
        date = rows[name]
        for part in {parts!r}:
            rows[f"{{name}}_{{part}}"] = getattr(date.dt, part)
        rows[name] = (date - pd.Timestamp("2000-01-01")).dt.days"""

VALIDATION: Final = """
cut = round(0.8 * len(rows))
training = lightgbm.Dataset({rows}[:cut], {target}[:cut]{training_weight})
validation = training.create_valid({rows}[cut:], {target}[cut:]{validation_weight})
stop = lightgbm.early_stopping(100, verbose=False)
model = lightgbm.train(PARAMETERS, training, MAX_ROUNDS, valid_sets=[validation], callbacks=[stop])
"""
BOOSTER_SCORE: Final = """\
print(f"on {len(rows) - cut:,} validation rows: {project.score(model, slice(cut, None))}")
"""
BOOSTER_SAVING: Final = """
model = lightgbm.train(PARAMETERS, lightgbm.Dataset(rows, target{weight}), model.best_iteration)
path = project.save(model, fitted_on=rows)  # checks that the model will get the values that it was fitted on
print(f"the model has {{model.num_trees():,}} trees, and is in {{path}}")
"""
PIPELINE: Final = '''
def fit(count):
    """Fit the features and the trees together on the first rows."""
    trees = {trees}
    pipeline = Pipeline([("features", FunctionTransformer(add_features)), ("trees", trees)])
    return pipeline.fit(rows[:count], target[:count]{weight})


print(f"on {{len(rows) - cut:,}} validation rows: {{project.score(fit(cut), slice(cut, None))}}")
'''
PIPELINE_SAVING: Final = """
path = project.save(fit(len(rows)), fitted_on=rows)  # checks that the model will get the values that it was fitted on
print(f"the model has {model.best_iteration:,} rounds of trees, and is in {path}")
"""
SAVING: Final = "Train on all rows. `save` also takes scikit-learn, XGBoost, CatBoost, torch and ONNX models."


def build_table_script(table: RawPreprocessing, metric: Metric, *, rows: int) -> Script:
    """Build the script. It trains a plain LightGBM model, or a pipeline if the table has dates or needs other steps."""
    classes, cells = len(table.target.classes), rows * len(table.columns)
    if metric.is_regression:
        objective = f'objective="{REGRESSION_LOSSES[metric.objective]}"'
    else:
        objective = 'objective="binary"' if classes == 2 else f'objective="multiclass",\n    num_class={classes}'
    rounds = min(MAX_ROUNDS, MAX_TREES // (classes or len(list_targets(table))))
    feature_fraction = 1.0 if len({column.name for column in table.columns}) <= NARROW_TABLE else 0.6
    settings = SETTINGS.format(
        objective=objective, rounds=rounds, feature_fraction=feature_fraction, threads=int(cells < LARGE_TABLE)
    )
    has_dates, is_logarithmic = any(one.part for one in table.columns), metric.objective is Objective.SQUARED_LOG_ERROR
    needs_pipeline = has_dates or is_logarithmic or table.other_targets
    return Script((_list_pipeline_steps if needs_pipeline else _list_booster_steps)(table, metric), settings)


def _list_booster_steps(table: RawPreprocessing, metric: Metric) -> tuple[Step, ...]:
    weight = ", weight=weight" if _has_weights(table, metric) else ""
    return (
        build_import_step(
            "LightGBM and pandas", "train", IMPORTS.format(packages="import lightgbm\nimport pandas as pd")
        ),
        _build_loading_step(table, metric, [RENAMING] if _needs_renaming(table) else []),
        Step(VALIDATE, _write_validation("rows", "target", weight) + BOOSTER_SCORE),
        Step(SAVING, BOOSTER_SAVING.format(weight=weight)),
    )


def _list_pipeline_steps(table: RawPreprocessing, metric: Metric) -> tuple[Step, ...]:
    packages = ["import lightgbm", "import pandas as pd"]
    kind, label = "Regressor" if metric.is_regression else "Classifier", "target"
    trees = f"lightgbm.LGBM{kind}(n_estimators=model.best_iteration, **PARAMETERS)"
    if table.other_targets:
        label += ".iloc[:, 0]"
        trees += "\n    trees = MultiOutputRegressor(trees)"  # innermost, or it would refuse the weights
    if metric.objective is Objective.SQUARED_LOG_ERROR:
        packages = [
            packages[0],
            "import numpy as np",
            packages[1],
            "from sklearn.compose import TransformedTargetRegressor",
        ]
        trees += "\n    trees = TransformedTargetRegressor(trees, func=np.log1p, inverse_func=np.expm1)"
        label = f"np.log1p({label})"
    if table.other_targets:
        packages.append("from sklearn.multioutput import MultiOutputRegressor")
    packages += ["from sklearn.pipeline import Pipeline", "from sklearn.preprocessing import FunctionTransformer"]
    has_weights = _has_weights(table, metric)
    validation = _write_validation("features", "label", ", weight=weight" if has_weights else "")
    return (
        build_import_step("LightGBM, pandas and scikit-learn", "train", IMPORTS.format(packages="\n".join(packages))),
        _build_loading_step(table, metric, []),
        Step(
            "This function becomes part of the model. Add any column that depends only on its row.",
            _write_features(table),
        ),
        Step(f"Find the number of rounds. {VALIDATE}", f"features, label = add_features(rows), {label}{validation}"),
        Step(
            "A pipeline takes the table's own columns, as the operators give them.",
            PIPELINE.format(trees=trees, weight=", trees__sample_weight=weight[:count]" if has_weights else ""),
        ),
        Step(SAVING, PIPELINE_SAVING),
    )


def _build_loading_step(table: RawPreprocessing, metric: Metric, more: list[str]) -> Step:
    """Return the step that reads the table. The owner chose the column names, so they appear only as literals."""
    lines = ["project = OpenFolder(FOLDER)", 'rows = pd.read_parquet(FOLDER / "train.parquet")']
    if table.other_targets:
        lines.append(f"target = pd.concat([rows.pop(name) for name in {list_targets(table)!r}], axis=1)")
    else:
        lines.append(f"target = rows.pop(rows.columns[-1]){'.cat.codes' if table.target.classes else ''}")
    if table.weight:
        lines.append(f"weight = rows.pop({table.weight!r})  # each row's weight in the score; not an input")
    if metric.objective is Objective.BALANCED_LOG_LOSS:
        shares = "target.map(target.value_counts(normalize=True))"
        lines.append(f"weight = {'weight' if table.weight else 1} / {shares}  # every class counts the same")
    if table.group:
        lines.append(f"groups = rows.pop({table.group!r})  # for scikit-learn's GroupKFold; not an input")
    last = "The targets are the last columns" if table.other_targets else "The target is the last column"
    return Step(f"{last}. LightGBM handles categories and missing values itself.", "\n".join(lines + more))


def _write_features(table: RawPreprocessing) -> str:
    timed = [column.name for column in table.columns if column.part == "second"]
    daily = [column.name for column in table.columns if column.part == "day" and column.name not in timed]
    lines = ["def add_features(rows):", "    rows = rows.copy()"]
    for names, parts in ((daily, DAY_PARTS), (timed, (*DAY_PARTS, "hour", "minute"))):
        lines += [CALENDAR.format(names=names, parts=list(parts))] if names else []
    return "\n".join([*lines, *([f"    {RENAMING}"] if _needs_renaming(table) else []), "    return rows"])


def _write_validation(rows: str, target: str, weight: str) -> str:
    weights = {"training_weight": weight and f"{weight}[:cut]", "validation_weight": weight and f"{weight}[cut:]"}
    return VALIDATION.format(rows=rows, target=target, **weights)


def _has_weights(table: RawPreprocessing, metric: Metric) -> bool:
    if metric.objective is Objective.RELATIVE_ERROR:  # LightGBM's objective "mape" can crash if rows have weights
        return False
    return table.weight is not None or metric.objective is Objective.BALANCED_LOG_LOSS


def _needs_renaming(table: RawPreprocessing) -> bool:
    names = [name for name, column in zip(list_features(table), table.columns, strict=True) if column.part != "second"]
    is_ambiguous = len({name.replace(" ", "_") for name in names}) < len(names)  # LightGBM replaces spaces
    return is_ambiguous or any(map(UNUSABLE_NAME.search, names))
