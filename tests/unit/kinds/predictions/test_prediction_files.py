"""Tests of building a competition on prediction files: its scores, its split, and what its public files reveal."""

import io
import warnings
from functools import partial
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from scipy import stats
from sklearn import metrics

from tests.kit.prediction_files import DEADLINE, build, get_template, make_solution, write_data
from zarathustra.authoring.competitions.creation import init_competition
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.datasets.tables import arrow_files
from zarathustra.drafting.options import Options, Secrets
from zarathustra.files.arrays import decode_arrays
from zarathustra.formats.archives import list_archive
from zarathustra.formats.metadata import parse_metadata
from zarathustra.formats.metrics import get_metric
from zarathustra.formats.preprocessing import DataLink, PredictionFiles, Target
from zarathustra.kinds.predictions import competition as prediction_files
from zarathustra.kinds.predictions.data_folder import list_data_files
from zarathustra.kinds.predictions.description import FAR_OFF, HARD_LABELS, PROMISE, TOO_SMALL
from zarathustra.kinds.predictions.entries import Template, convert_predictions, read_predictions
from zarathustra.kinds.predictions.restoring import restore_predictions
from zarathustra.sdk.evaluation.holdout import compute_unclipped_value, is_clipped, score_as_operators
from zarathustra.sdk.inference.loading import NoModel, load_predictor
from zarathustra.sdk.publishing.folders import load_project

ROWS = 800
RANDOM = np.random.default_rng(1)
NUMBERS = RANDOM.lognormal(10, 0.5, ROWS).round()
GUESSES = NUMBERS * RANDOM.lognormal(0, 0.2, ROWS)
CHANCES = RANDOM.random(ROWS)
BINARY = (RANDOM.random(ROWS) < CHANCES).astype(int)
GRADES = RANDOM.integers(1, 6, ROWS)
NEAR_GRADES = (GRADES + RANDOM.integers(-1, 2, ROWS)).clip(1, 5)
TINY = 1 - 1e-9 * (1 - CHANCES)  # all equal in float32

CASES = {
    "rmse": (NUMBERS, GUESSES, metrics.root_mean_squared_error),
    "mae": (-NUMBERS, -GUESSES, metrics.mean_absolute_error),
    "r2": (NUMBERS, GUESSES, metrics.r2_score),
    "rmsle": (NUMBERS, GUESSES, metrics.root_mean_squared_log_error),
    "mape": (NUMBERS, GUESSES, metrics.mean_absolute_percentage_error),
    "auc": (BINARY, TINY, metrics.roc_auc_score),
    "average-precision": (BINARY, CHANCES.round(1), metrics.average_precision_score),
    "log-loss": (BINARY, CHANCES, metrics.log_loss),
    "binary-f1": (BINARY, CHANCES.round().astype(int), metrics.f1_score),
    "accuracy": (GRADES, NEAR_GRADES, metrics.accuracy_score),
    "f1": (GRADES, NEAR_GRADES, partial(metrics.f1_score, average="macro")),
    "quadratic-kappa": (GRADES, NEAR_GRADES, partial(metrics.cohen_kappa_score, weights="quadratic")),
    "micro-f1": (GRADES, NEAR_GRADES, partial(metrics.f1_score, average="micro")),
    "matthews": (GRADES, NEAR_GRADES, metrics.matthews_corrcoef),
    "pearson": (NUMBERS, GUESSES, lambda *pair: stats.pearsonr(*pair).statistic),
    "spearman": (GRADES, NEAR_GRADES, lambda *pair: stats.spearmanr(*pair).statistic),
    "map@3": (np.resize([*"abcde"], ROWS), np.resize(["a", "a b", "a b c", "a b c d", "a"], ROWS), lambda *_: 11 / 30),
}


async def score(draft, table):
    """Return an entry's score in the metric's unit, as operators compute it on the test set."""
    model = convert_predictions(table.sample(frac=1, random_state=0), get_template(draft))
    (scores,) = await score_as_operators(draft.artefacts, draft.test_set, [model])
    return draft.measure.to_value(scores.challenger_score)


def read_sample(draft):
    return pd.read_csv(io.BytesIO(draft.artefacts.attachments["sample_submission.csv"]))


def find_leak(folder, solution, **options):
    """Return why a competition is refused, or None. A class must get the same text as a warning."""
    warnings = [one for one in build(folder, solution, is_invited=True, **options).warnings if "label" in one]
    if not warnings:
        build(folder, solution, **options)
        return None
    with pytest.raises(Invalid) as refused:
        build(folder, solution, **options)
    assert [str(finding) for finding in refused.value.findings] == warnings
    return warnings[0]


@pytest.mark.parametrize("metric", CASES)
async def test_operators_score_predictions_as_scikit_learn_does(tmp_path, metric):
    labels, predictions, expected = CASES[metric]
    draft = build(tmp_path, make_solution(y=labels), metric=metric, kept=["id"])
    found = await score(draft, make_solution(y=predictions))
    assert found == pytest.approx(expected(labels, predictions), rel=1e-5, abs=1e-6)
    dummies = await score_as_operators(draft.artefacts, draft.artefacts.data, [draft.artefacts.parameters])
    assert dummies[0].code.name == "VALID"


def restore(draft, model):
    sample = draft.artefacts.attachments["sample_submission.csv"]
    return pd.read_csv(io.BytesIO(restore_predictions(draft.artefacts.spec, sample, model)))


@pytest.mark.filterwarnings("error::UserWarning")
@pytest.mark.parametrize("metric", CASES)
def test_entry_is_restored_as_a_file_that_gives_the_same_entry(tmp_path, metric):
    labels, predictions, _ = CASES[metric]
    draft = build(tmp_path, make_solution(y=labels), metric=metric, kept=["id"])
    model = convert_predictions(make_solution(y=predictions), get_template(draft))
    assert convert_predictions(restore(draft, model), get_template(draft)) == model


@pytest.mark.parametrize(
    ("labels", "columns"),
    [
        ({"y": BINARY}, {"y": CHANCES.round(2)}),
        ({"a": BINARY, "b": GRADES % 2}, {"a": CHANCES.round(2), "b": 0.3}),
        ({"y": np.resize([*"abc"], ROWS)}, {"a": 0.7 * BINARY, "b": 0.7 * (1 - BINARY), "c": 0.3}),
    ],
)
def test_probabilities_are_restored_as_they_were_written(tmp_path, labels, columns):
    draft, entry = build(tmp_path, make_solution(**labels), metric="log-loss"), make_solution(**columns)
    assert restore(draft, convert_predictions(entry, get_template(draft))).equals(entry)


@pytest.mark.parametrize(
    ("metric", "labels", "columns"),
    [
        ("auc", BINARY, {"y": CHANCES > 0.5}),
        ("auc", BINARY, {"y": 0}),
        ("average-precision", BINARY, {"y": 2 * BINARY - 1}),
        ("log-loss", BINARY, {"y": CHANCES.round()}),
        ("log-loss", BINARY, {"0": 1 - BINARY, "1": BINARY}),
        ("log-loss", GRADES, {str(grade): 1 * (grade == NEAR_GRADES) for grade in range(1, 6)}),
    ],
)
def test_hard_labels_get_a_warning_every_time(tmp_path, metric, labels, columns):
    template = get_template(build(tmp_path, make_solution(y=labels), metric=metric))
    with warnings.catch_warnings(record=True, action="default") as caught:
        for _ in range(2):
            convert_predictions(make_solution(**columns), template)
    assert [str(one.message) for one in caught] == [HARD_LABELS] * 2


@pytest.mark.parametrize("predictions", [1 + 1e-12 * GUESSES, 1e-20 * GUESSES, GUESSES**9])
async def test_spearman_ranks_predictions_that_float32_cannot_hold(tmp_path, predictions):
    draft = build(tmp_path, make_solution(y=NUMBERS / 1e9), metric="spearman")
    expected = stats.spearmanr(NUMBERS, predictions).statistic
    assert await score(draft, make_solution(y=predictions)) == pytest.approx(expected, abs=1e-6)


@pytest.mark.parametrize(("metric", "outlier"), [("rmse", 2e7), ("mae", 5e8), ("r2", 3e6), ("mape", 5e9)])
async def test_clipped_score_gets_a_warning_and_has_a_real_value(tmp_path, metric, outlier):
    draft, predictions = build(tmp_path, make_solution(y=NUMBERS), metric=metric), np.append(outlier, GUESSES[1:])
    with pytest.warns(UserWarning, match=FAR_OFF):
        model = convert_predictions(make_solution(y=predictions), get_template(draft))
    scores = await score_as_operators(draft.artefacts, draft.test_set, [model, draft.artefacts.parameters])
    assert [is_clipped(one.challenger_score) for one in scores] == [True, False]
    expected = CASES[metric][2](NUMBERS, predictions)
    assert compute_unclipped_value(draft.artefacts, draft.test_set, model) == pytest.approx(expected)


@pytest.mark.parametrize(
    ("metric", "typical", "predictions", "is_too_small"),
    [
        *((metric, 50_000, [77.619, 31.2], True) for metric in ("rmse", "r2", "mae", "rmsle", "mape", "smape")),
        ("rmse", 0, [12.1, -9.5], True),
        ("rmse", 0, [300, -200], False),  # a weak signal
        ("rmse", 100, [0, 0], False),
        ("mae", 0, [12.1, 9.5], False),  # the median of skewed labels
        ("pearson", 50_000, [0.3, 0.1], False),
        ("spearman", 50_000, [0.3, 0.1], False),
    ],
)
def test_predictions_that_are_far_too_small_get_an_objection(metric, typical, predictions, is_too_small):
    setup, found = PredictionFiles("id", Target("y"), "cid"), []
    template = Template(setup, get_metric(metric), ["a", "b"], 2, scale=15_000, typical=[typical])
    read_predictions({"id": ["a", "b"], "y": predictions}, template, found.append)
    assert found == [Finding(Rule.FAR_OFF_PREDICTIONS, TOO_SMALL)] * is_too_small


async def test_class_probabilities_are_matched_by_column_name(tmp_path):
    names = np.array(["cat", "dog", "owl"])
    chances = RANDOM.dirichlet([1, 1, 1], ROWS)
    labels = names[chances.argmax(axis=1)]
    draft = build(tmp_path, make_solution(animal=labels), metric="log-loss")
    entry = make_solution(OWL=chances[:, 2], cat=chances[:, 0], dog=chances[:, 1])
    assert await score(draft, entry) == pytest.approx(metrics.log_loss(labels, chances), abs=1e-6)


async def test_two_thousand_classes_are_looked_up_exactly(tmp_path):
    labels = np.random.default_rng(0).permutation(2_048)
    draft = build(tmp_path, make_solution(2_048, y=labels), metric="accuracy")
    assert await score(draft, make_solution(2_048, y=labels)) == 1
    assert await score(draft, make_solution(2_048, y=(labels + 1) % 2_048)) == 0


async def test_probability_refers_to_the_named_positive_class(tmp_path):
    solution = make_solution(y=np.where(BINARY, "churn", "stay"))
    draft = build(tmp_path, solution, metric="auc", positive_class="churn")
    assert "the class 'churn'" in draft.notes["entries"]
    assert await score(draft, make_solution(y=CHANCES)) == pytest.approx(
        metrics.roc_auc_score(BINARY, CHANCES), abs=1e-6
    )


async def test_several_binary_targets_with_weights_are_averaged(tmp_path):
    weights, other = RANDOM.random(ROWS), np.roll(BINARY, 1)
    draft = build(tmp_path, make_solution(a=BINARY, b=other, w=weights), metric="auc", weight="w")
    expected = np.mean([metrics.roc_auc_score(one, CHANCES, sample_weight=weights) for one in (BINARY, other)])
    assert await score(draft, make_solution(b=CHANCES, a=CHANCES)) == pytest.approx(expected, abs=1e-6)


@pytest.mark.parametrize(
    ("metric", "is_one_hot", "expected"),
    [
        ("log-loss", True, metrics.log_loss),
        ("auc", True, metrics.roc_auc_score),
        ("accuracy", True, metrics.accuracy_score),
        ("f1", True, partial(metrics.f1_score, average="macro")),
        ("accuracy", False, metrics.accuracy_score),
        ("mean-accuracy", False, lambda labels, guesses: 1 - metrics.hamming_loss(labels, guesses)),
        ("log-loss", False, lambda labels, guesses: metrics.log_loss(labels.ravel(), guesses.ravel())),
        ("micro-f1", False, partial(metrics.f1_score, average="micro")),
        ("f1", False, partial(metrics.f1_score, average="macro")),
    ],
)
async def test_one_hot_classes_and_tags_get_scikit_learns_score(tmp_path, metric, is_one_hot, expected):
    random = np.random.default_rng(0)
    chances = random.dirichlet([1, 2, 3], ROWS)
    labels, guesses = ((random.multinomial if is_one_hot else random.binomial)(1, chances) for _ in range(2))
    guesses = chances if metric in ("log-loss", "auc") else guesses
    tables = (labels.astype(bool).astype(str), guesses)
    solution, entry = (make_solution(**dict(zip("cab", one.T, strict=True))) for one in tables)
    found = await score(build(tmp_path, solution, metric=metric), entry)
    assert found == pytest.approx(expected(labels, guesses), abs=1e-6)


def test_sample_follows_the_table_named_test_and_not_a_larger_one(tmp_path):
    ids = make_solution()[["id"]]
    ids[::-1].to_csv(write_data(tmp_path) / "test.csv", index=False)
    ids.assign(more=1).to_csv(write_data(tmp_path) / "test_details.csv", index=False)
    assert list(read_sample(build(tmp_path, make_solution()))["id"]) == list(ids["id"][::-1])


async def test_two_one_hot_columns_are_classes(tmp_path):
    draft = build(tmp_path, make_solution(a=BINARY, b=1 - BINARY), metric="log-loss")
    found = await score(draft, make_solution(a=CHANCES, b=1 - CHANCES))
    assert found == pytest.approx(metrics.log_loss(BINARY, CHANCES), abs=1e-6)


def test_f1_of_tags_has_the_name_that_scikit_learn_gives_it(tmp_path):
    assert build(tmp_path, make_solution(a=BINARY, b=BINARY[::-1]), metric="f1").measure.name == "macro F1"


@pytest.mark.parametrize(("metric", "name"), [("log-loss", "mean log loss"), ("accuracy", "subset accuracy")])
def test_mean_over_tags_has_its_own_name_and_a_warning(tmp_path, metric, name):
    draft = build(tmp_path, make_solution(a=BINARY, b=BINARY[::-1]), metric=metric)
    assert draft.measure.name == name
    assert any("gets its own" in one for one in draft.warnings) == name.startswith("mean")


@pytest.mark.parametrize("metric", ["accuracy", "f1"])
async def test_class_that_no_test_row_has_is_a_mistake(tmp_path, metric):
    draft, guesses = build(tmp_path, make_solution(y=BINARY), metric=metric), np.append([7] * 9, BINARY[9:])
    with pytest.warns(UserWarning, match="counts as wrong in 9 rows"):
        assert await score(draft, make_solution(y=guesses)) == pytest.approx(
            CASES[metric][2](BINARY, guesses), abs=1e-6
        )
    for miscoded in (BINARY + 1, np.append(0.7, BINARY[1:]), np.append("yes", BINARY[1:])):
        with pytest.raises(Invalid, match="not a class"):
            await score(draft, make_solution(y=miscoded))


async def test_class_that_only_training_rows_have_gets_a_column(tmp_path):
    pd.DataFrame({"y": range(6)}).to_csv(write_data(tmp_path) / "train.csv", index=False)
    draft = build(tmp_path, make_solution(y=GRADES), metric="log-loss")
    entry, chances = read_sample(draft), np.random.default_rng(0).dirichlet([1] * 6, ROWS)
    entry.iloc[:, 1:] = chances
    assert await score(draft, entry) == pytest.approx(metrics.log_loss(GRADES, chances, labels=range(6)), abs=1e-6)


@pytest.mark.parametrize("form", ["csv", "other id", "index", "large"])
async def test_predictions_for_the_test_table_can_be_assigned_to_the_sample(tmp_path, monkeypatch, form):
    test, data = make_solution(x=CHANCES).sample(frac=1, random_state=2), write_data(tmp_path)
    make_solution(x=CHANCES[::-1] / 2, y=BINARY[::-1]).to_csv(data / "train.csv", index=False)  # with the same ids
    if form in ("index", "large"):
        monkeypatch.setattr(arrow_files, "MAX_CELLS", 1_000 if form == "large" else 10_000)
        test.set_index("id").to_parquet(data / "new.parquet")
    else:
        test.rename(columns={"id": "row"} if form == "other id" else {}).to_csv(data / "new.csv")
    counts = GRADES > 1
    draft = build(tmp_path, make_solution(y=BINARY, Usage=np.where(counts, "Private", "Ignored")), metric="auc")

    found = await score(draft, read_sample(draft).assign(y=test["x"].to_numpy()))

    assert found == pytest.approx(metrics.roc_auc_score(BINARY[counts], CHANCES[counts]), abs=1e-6)


def test_ignored_rows_that_an_entry_cannot_hold_are_left_out_of_the_sample(tmp_path, monkeypatch):
    monkeypatch.setattr(prediction_files, "MAX_ROWS", 700)
    solution = make_solution(y=BINARY, Usage=np.where(GRADES > 1, "Private", "Ignored"))
    draft = build(tmp_path, solution)
    assert list(read_sample(draft)["id"]) == list(solution["id"][GRADES > 1])
    assert any("cannot hold all 800 rows" in one for one in draft.warnings)


async def test_usage_column_decides_which_rows_count(tmp_path):
    usage = np.repeat(["Private", "public", "Ignored"], [600, 250, 50])
    labels = np.where(usage == "Ignored", np.nan, RANDOM.normal(size=900))
    draft = build(tmp_path, make_solution(900, y=labels, Usage=usage), metric="mae", prize="2 ETH")
    assert parse_metadata(draft.artefacts.metadata).leaderboard.rows == 250
    entry = make_solution(900, y=np.where(usage == "Private", labels + 0.5, 7))
    assert await score(draft, entry) == await score(draft, entry[:850]) == pytest.approx(0.5, abs=1e-5)
    board = decode_arrays(draft.artefacts.leaderboard)["x"].ravel()
    assert {get_template(draft).ids[row] for row in board} == set(map(str, entry["id"][600:850]))


def test_prize_sets_a_tenth_of_the_rows_aside_for_the_leaderboard(tmp_path):
    draft = build(tmp_path, make_solution(3_000), metric="auc", prize="2 ETH")
    board, hidden = (set(decode_arrays(one)["x"].ravel()) for one in (draft.artefacts.leaderboard, draft.test_set))
    assert (len(board), len(hidden), board & hidden) == (300, 2_700, set())


@pytest.mark.parametrize("labels", [BINARY, NUMBERS, GRADES.astype(str)])
def test_public_files_are_the_same_whichever_row_has_which_label(tmp_path, labels):
    secrets = Secrets()
    first = build(tmp_path, make_solution(y=labels), secrets=secrets).artefacts
    second = build(tmp_path, make_solution(y=labels[::-1]).sample(frac=1, random_state=1), secrets=secrets).artefacts
    assert first == second


async def test_sample_submission_is_a_valid_entry_that_equals_the_constant_baseline(tmp_path):
    draft = build(tmp_path, make_solution(y=GRADES), metric="log-loss")
    sample = read_sample(draft)
    assert list(sample) == ["id", "1", "2", "3", "4", "5"]
    assert await score(draft, sample) == pytest.approx(draft.measure.to_value(draft.estimates[0].score), abs=1e-5)
    assert PROMISE in draft.warnings


def test_owners_predictions_become_the_baseline(tmp_path):
    draft = build(tmp_path, make_solution(y=BINARY), metric="auc", model=make_solution(y=CHANCES))
    baseline = parse_metadata(draft.artefacts.metadata).baseline_score
    assert baseline / 1e6 == pytest.approx(metrics.roc_auc_score(BINARY, CHANCES), abs=0.0025)


@pytest.mark.parametrize(("own", "why"), [(BINARY, "almost perfect"), (1 - CHANCES, "no better than a constant")])
def test_labels_and_reversed_predictions_are_rejected_as_the_baseline(tmp_path, own, why):
    with pytest.raises(Invalid, match=why):
        build(tmp_path, make_solution(y=BINARY), metric="auc", model=make_solution(y=own))


def test_solution_inside_the_data_folder_is_rejected(tmp_path):
    make_solution().to_csv(path := write_data(tmp_path) / "answers.dat", index=False)
    with pytest.raises(Invalid, match="has the hidden labels"):
        build(tmp_path, path)


def test_dotfiles_caches_and_link_loops_are_not_published(tmp_path):
    data = write_data(tmp_path)
    (data / ".env").write_text("KEY=1")
    (data / "__pycache__").mkdir()
    (data / "__pycache__" / "features.pyc").touch()
    (data / "audio" / "loop").symlink_to(data)
    archive = build(tmp_path, make_solution()).artefacts.attachments["data.zip"]
    assert [name for name, _ in list_archive(archive)] == ["README.txt", "audio/1.wav"]


def test_data_folder_that_is_named_from_inside_keeps_the_working_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(write_data(tmp_path) / "audio")
    assert list(list_data_files(Path(".."))) == ["README.txt", "audio/1.wav"]


@pytest.mark.parametrize(
    ("table", "warning"),
    [
        (make_solution(x=CHANCES, outcome=np.where(BINARY, "left", "stayed")), "'outcome' of test.csv"),
        (pd.DataFrame({"x": CHANCES, "y": 100 * BINARY}), "'y' of test.csv"),
        (make_solution(z=BINARY).rename(columns={"id": "row"})[:300:-1], "'z' of test.csv"),
        (pd.DataFrame({"key": range(ROWS), "y": BINARY[::-1]}), "'y' of test.csv"),
        (make_solution(x=CHANCES).iloc[np.argsort(BINARY, kind="stable")], "order of the rows in test.csv"),
        (make_solution(x=CHANCES, name=[f"n{one}" for one in range(ROWS)]), None),
        (make_solution(y=np.roll(BINARY, 1)), None),  # training rows whose ids overlap
    ],
)
def test_published_table_that_reveals_labels_is_reported(tmp_path, table, warning):
    table.to_csv(write_data(tmp_path) / "test.csv", index=False)
    found = find_leak(tmp_path, make_solution(y=BINARY))
    assert found is None if warning is None else warning in found


def test_test_rows_that_another_table_has_under_other_ids_are_reported(tmp_path):
    make_solution(x=CHANCES).to_csv(write_data(tmp_path) / "test.csv", index=False)
    make_solution(x=CHANCES, y=BINARY).assign(id=range(ROWS))[::-2].to_csv(write_data(tmp_path) / "all.csv")
    warning = find_leak(tmp_path, make_solution(y=BINARY))
    assert "'y' of all.csv" in warning


@pytest.mark.parametrize("pattern", ["{label}{row:04}", "{row}_{label}", "class{label}-{row}"])
def test_ids_that_predict_the_labels_are_reported(tmp_path, pattern):
    ids = [pattern.format(label=label + 1, row=row) for row, label in enumerate(BINARY)]
    solution = pd.DataFrame({"id": ids, "y": BINARY})
    assert find_leak(tmp_path, solution).startswith("The ids in 'id' predict")
    assert find_leak(tmp_path, solution, kept=["id"]) is None


def test_test_files_sorted_into_class_folders_are_reported(tmp_path):
    solution, data = make_solution(y=BINARY), write_data(tmp_path)
    for row in solution[:80].itertuples():
        (data / f"class {row.y}").mkdir(exist_ok=True)
        (data / f"class {row.y}" / f"{row.id}.wav").write_bytes(b"RIFF")
    warning = find_leak(tmp_path, solution)
    assert "folder of each test file" in warning


@pytest.mark.parametrize(
    ("solution", "options", "why"),
    [
        (make_solution(499), {}, "499 hidden rows.*A class"),
        (make_solution(499), {"is_invited": True, "prize": "1 ETH"}, "499 hidden rows"),
        (make_solution(), {"prize": "1 ETH", "model": None}, "needs your own predictions"),
        (make_solution(99), {"is_invited": True}, "has 100 to .*add rows$"),
        (make_solution(y=GRADES), {"metric": "map@5"}, "more than 5 classes"),
        (make_solution(y=np.resize(["a", "b", "a b"], ROWS)), {"metric": "map@2"}, "one class in each row"),
        (make_solution(y=np.append(NUMBERS[1:], np.nan)), {}, "line 800: 'y' is empty"),
        (make_solution().assign(id=lambda rows: rows["id"].clip(upper=100_400)), {}, "line 702: .* on line 701"),
        (make_solution(y=BINARY, Usage="Secret"), {}, "line 1: 'Usage' is 'secret'"),
        (make_solution(y=BINARY, note="x"), {}, "name one with `target`"),
        (make_solution(), {"id_column": "key"}, "no column 'key'"),
        (make_solution(), {"links": [DataLink("https://example.org/a", "12")]}, "`links` .* needs"),
        (make_solution(y=BINARY, w=-CHANCES), {"weight": "w"}, "must not be negative"),
    ],
)
def test_unusable_solution_is_rejected_with_its_cause(tmp_path, solution, options, why):
    with pytest.raises(Invalid, match=why):
        build(tmp_path, solution, **options)


def test_summary_names_the_rounded_baseline_that_its_prize_rule_starts_from(tmp_path):
    solution = make_solution(y=NUMBERS)
    draft = build(tmp_path, solution, prize="1 ETH")
    published = draft.measure.format_value(parse_metadata(draft.artefacts.metadata).baseline_score)
    exact = draft.measure.format_value(draft.estimates[-1].score)
    assert published != exact
    assert f"is published as {published}." in draft.describe_gains()
    assert f"from the exact {exact}, " in draft.describe_gains()
    assert "is published as" not in build(tmp_path, solution, is_invited=True).describe_gains()


def test_written_folder_loads_with_its_files_but_has_no_model_to_predict_with(tmp_path):
    link = DataLink("https://example.org/audio.tar", "ab" * 32)
    options = Options(deadline=DEADLINE, solution=make_solution(), links=[link], is_invited=True)
    draft = init_competition(tmp_path / "churn", write_data(tmp_path), options)
    artefacts = load_project(tmp_path / "churn").artefacts
    assert artefacts.attachments == draft.artefacts.attachments
    assert artefacts.spec.prediction_files.links == (link,)
    with pytest.raises(NoModel, match="no model for new data"):
        load_predictor(tmp_path / "churn")
    (tmp_path / "churn" / "sample_submission.csv").write_text("id,churn\n")
    with pytest.raises(Invalid, match=r"sample_submission\.csv was changed"):
        load_project(tmp_path / "churn")
