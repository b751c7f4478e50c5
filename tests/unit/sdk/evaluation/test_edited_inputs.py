"""Tests that a model whose columns were edited before `fit` does not enter silently, and that honest ones do."""

from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd
import pytest
from lightgbm import LGBMRegressor
from sklearn.compose import make_column_transformer
from sklearn.impute import SimpleImputer
from sklearn.linear_model import Ridge
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import FunctionTransformer, OneHotEncoder
from sklearn.tree import DecisionTreeClassifier, ExtraTreeRegressor

from tests.kit.table_competitions import create
from zarathustra import Invalid, OpenFolder
from zarathustra.converters.edits.matching import find_edited_columns

ORDER = {"poor": 0, "fair": 1, "good": 2}


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    random = np.random.default_rng(0)
    x = pd.DataFrame({"area": random.lognormal(4.5, 0.5, 1000).round(), "age": random.uniform(0, 90, 1000).round(1)})
    x["state"], x["lot size"] = random.choice(list(ORDER), 1000), random.choice([1, 2, 3, np.nan], 1000)
    x["plan"] = random.choice(["1", "2", "3+", "4+", "5+", None], 1000)
    y = 2 * np.log(x.area) - x.age / 15 + x.state.map(ORDER) + x["lot size"].isna() + random.normal(0, 0.1, 1000)
    return create(tmp_path_factory.mktemp("houses"), x.assign(y=y)).folder


def read(folder: Path) -> tuple[Any, Any]:
    rows = pd.read_parquet(folder / "train.parquet").sample(frac=0.8, random_state=0)
    return rows, rows.pop("y")


def build_trees() -> Any:
    return LGBMRegressor(n_estimators=20, learning_rate=0.3, num_leaves=8, n_jobs=1, verbose=-1)


def encode(x: Any) -> Any:
    return x.assign(state=x.state.cat.codes, plan=x.plan.cat.codes)


@pytest.mark.filterwarnings("error::UserWarning")
@pytest.mark.parametrize(
    "edits",
    [
        {"area": lambda x: np.log1p(x.area), "state": lambda x: x.state.map(ORDER).astype(int)},
        {"age": lambda x: (x.age - 45) / 26},
        {"area": lambda x: x.area.clip(upper=200), "lot size": lambda x: x["lot size"].fillna(2)},
        {"plan": lambda x: x.plan.fillna("1")},
    ],
    ids=" and ".join,
)
def test_edited_table_is_refused_until_a_pipeline_makes_the_edits(folder: Path, edits: dict[str, Any]) -> None:
    rows, y = read(folder)
    model = build_trees().fit(edited := rows.assign(**edits), y)
    for table in (edited, edited.reset_index(drop=True)):
        with pytest.raises(Invalid, match=f"other values in {', '.join(map(repr, edits))} than"):
            OpenFolder(folder).save(model, fitted_on=table)
    pipeline = make_pipeline(FunctionTransformer(lambda x: x.assign(**edits)), build_trees()).fit(rows, y)
    OpenFolder(folder).save(pipeline, fitted_on=rows)


def test_array_with_columns_in_another_order_is_refused_unless_forced(folder: Path) -> None:
    rows, y = read(folder)
    model = build_trees().fit(x := encode(rows).to_numpy()[:, [1, 0, 2, 3, 4]], y)
    with pytest.raises(Invalid, match=r"'area', 'age' than.*project's order.*edited-table"):
        OpenFolder(folder).save(model, fitted_on=x)
    with pytest.warns(UserWarning, match="edit") as caught:
        assert OpenFolder(folder).save(model, "forced", fitted_on=x, force=True).exists()
    assert not any("fitted_on" in str(one.message) for one in caught)
    assert any("'area', 'age' than" in str(one.message) for one in caught)


HONEST = {
    "resampled": (lambda x: x.sample(900, replace=True, random_state=0), build_trees),
    "added rows": (lambda x: pd.concat([x, x[:99].assign(age=x.age + 0.01)]), build_trees),
    "dummies": (lambda x: pd.get_dummies(x.iloc[:, ::-1]), build_trees),
    "named gaps": (lambda x: x.assign(plan=x.plan.cat.add_categories("none").fillna("none")), build_trees),
    "weak": (lambda x: encode(x)[["age", "state", "area"]].astype(float), lambda: Ridge(1e5)),
    "overfitted": (
        lambda x: encode(x)[:300],
        lambda: make_pipeline(SimpleImputer(strategy="constant", fill_value=-999), ExtraTreeRegressor(random_state=0)),
    ),
    "strings, and an edit that the model drops": (
        lambda x: x.astype({"state": object, "plan": object}).assign(area=0),
        lambda: make_pipeline(
            make_column_transformer((OneHotEncoder(), ["state", "plan"]), ("passthrough", ["age"])), Ridge()
        ),
    ),
}


@pytest.mark.filterwarnings("error::UserWarning")
@pytest.mark.parametrize("name", HONEST)
def test_honest_model_is_saved_without_a_warning(folder: Path, tmp_path: Path, name: str) -> None:
    (rows, y), (prepare, build) = read(folder), HONEST[name]
    model = build().fit(x := prepare(rows), y[x.index])
    x.to_csv(tmp_path / "x.csv", index=False)
    for table in (x, tmp_path / "x.csv"):
        OpenFolder(folder).save(model, fitted_on=table)


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize(
    ("build", "edits", "message"),
    [
        (build_trees, {"area": lambda x: 10 * x.area}, "split 'area' outside"),
        (build_trees, {"age": lambda x: np.log1p(x.age)}, "misreads 'age'\\."),
        (build_trees, {"state": lambda x: (x.state + 1) % 3}, "misreads 'state'\\."),
        (Ridge, {"area": lambda x: x.area / 1.5}, "misreads 'area'\\."),
        (Ridge, {"age": lambda x: x.age + 15}, "too high on"),
    ],
)
def test_sign_of_an_edit_requires_the_table(folder: Path, build: Any, edits: dict[str, Any], message: str) -> None:
    rows, y = read(folder)
    model = build().fit(encode(rows)[["area", "age", "state"]].assign(**edits), y)
    with pytest.raises(Invalid, match=f"{message}.*fitted_on"):
        OpenFolder(folder).save(model)
    with pytest.warns(UserWarning, match=r"\[suspected-edit\]"):
        assert OpenFolder(folder).save(model, "forced", force=True).exists()


@pytest.mark.filterwarnings("error::UserWarning")
def test_table_tells_dropped_gaps_from_filled_ones(folder: Path) -> None:
    (rows, y), project = read(folder), OpenFolder(folder)
    dropped, filled = rows.dropna(subset="lot size"), rows.fillna({"lot size": 2})
    honest, edited = build_trees().fit(dropped, y[dropped.index]), build_trees().fit(filled, y)
    for model in (honest, edited):
        with pytest.raises(Invalid, match=r"missing values in 'lot size'.*`fitted_on`"):
            project.save(model)
    with pytest.raises(Invalid, match="other values in 'lot size'"):
        project.save(edited, fitted_on=filled)
    project.save(project.save(honest, fitted_on=dropped), "again")


@pytest.mark.filterwarnings("error::UserWarning")
def test_table_tells_whether_code_was_fitted_on_strings(folder: Path) -> None:
    def fill_texts(x: Any) -> Any:
        plan = x.fillna(dict.fromkeys(x.select_dtypes(object), "1"))["plan"]
        return x[["area", "age"]].assign(is_first=plan == "1")

    (rows, y), project = read(folder), OpenFolder(folder)
    model, strings = make_pipeline(FunctionTransformer(fill_texts), build_trees()), rows.astype({"plan": object})
    for table in (None, strings):
        with pytest.raises(Invalid, match="strings or categoricals"):
            project.save(model.fit(strings, y), fitted_on=table)
    project.save(model.fit(rows, y), fitted_on=rows)


def test_table_that_cannot_be_compared_is_refused(folder: Path) -> None:
    (rows, y), project = read(folder), OpenFolder(folder)
    model = build_trees().fit(rows, y)
    for entry, table in ((model, y), (model, rows[:0]), (project.save(model), rows)):
        with pytest.raises(Invalid, match="`fitted_on`"):
            project.save(entry, fitted_on=table)


COUNTS = {
    "flag": (lambda x: x.assign(a=x.a > 0), [0]),
    "rare values clipped": (lambda x: x.assign(b=x.b.clip(upper=3)), [1]),
    "two flags": (lambda x: x.assign(a=x.a > 0, c=x.c > 1), [0, 2]),
    "only flags": (lambda x: x > 0, [0, 1, 2]),
    "flag in a sample": (lambda x: x[:700].assign(a=x.a > 0), [0]),
    "flag after a filter": (lambda x: x[x.c < 2].assign(a=x.a > 0), [0]),
    "bootstrap": (lambda x: x.sample(frac=1, replace=True, random_state=0), []),
    "small bootstrap": (lambda x: x.sample(frac=0.6, replace=True, random_state=0), []),
    "filtered bootstrap": (lambda x: x[x.a < 2].sample(len(x), replace=True, random_state=0), []),
    "filtered and oversampled": (lambda x: pd.concat([x[x.a < 2], x[x.a < 2][:20]]), []),
    "sampled and oversampled": (lambda x: pd.concat([x[:600], x[:600].query("a > 1")]), []),
}


@pytest.mark.parametrize("name", COUNTS)
def test_edited_counts_are_told_from_repeated_rows_without_an_index(name: str) -> None:
    prepare, edited = COUNTS[name]
    for seed in range(10):
        own = pd.DataFrame(np.random.default_rng(seed).poisson(0.8, (900, 3)), columns=[*"abc"])
        given = prepare(own.sample(frac=1, random_state=0)).to_numpy(float)
        assert find_edited_columns(given, own.to_numpy(float), np.arange(len(given))) == edited, seed


@pytest.mark.filterwarnings("error::UserWarning")
def test_model_with_hard_labels_gets_a_warning(tmp_path: Path) -> None:
    x, noise = np.random.default_rng(0).normal(size=(2, 1000))
    folder = create(tmp_path, pd.DataFrame({"x": x, "y": x > noise}), metric="auc").folder
    OpenFolder(folder).save(DecisionTreeClassifier(max_depth=3).fit(*read(folder)))
    with pytest.warns(UserWarning, match="like class labels"):
        OpenFolder(folder).save(DecisionTreeClassifier().fit(*read(folder)))
