"""Tests for `project init --holdout`, mostly with a fixed architecture: the split, baseline and messages."""

import json
import tomllib
from dataclasses import replace
from pathlib import Path

import numpy as np
import pyarrow as pa
import pytest
from click.testing import CliRunner
from pyarrow import parquet
from safetensors.numpy import load, save

from tests.kit.tables import write_credit_table
from zarathustra.authoring.competitions.creation import Draft, Options, build_competition
from zarathustra.authoring.competitions.next_round import FinishedRound, init_next_round
from zarathustra.authoring.templates.folders import write_competition
from zarathustra.cli.owner.init import init
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Rule
from zarathustra.core.formatting.amounts import parse_amount
from zarathustra.drafting.baselines.network_training import (
    Training,
    embed_linear,
    fit_linear,
    fit_mlp,
    run_layers,
    to_named_tensors,
)
from zarathustra.drafting.options import Secrets
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.parameters import parse_model
from zarathustra.formats.preprocessing import list_features, parse_preprocessing
from zarathustra.scoring.engines import build_graph
from zarathustra.sdk.evaluation.holdout import score_test_set, validate_test_set
from zarathustra.sdk.projects.folder import UNFINISHED, load_artefacts, locate_test_set
from zarathustra.sdk.publishing.owner import check_artefacts

pytest_plugins = ["tests.kit.short_boosting"]

OPTIONS = Options(deadline=4_000_000_000, target="status", baseline="linear", is_fixed=True, secrets=Secrets())


@pytest.fixture(scope="module")
def table(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return write_credit_table(tmp_path_factory.mktemp("data") / "credit.csv", rows=3_000)


@pytest.fixture(scope="module")
def draft(table: Path) -> Draft:
    return build_competition(table, replace(OPTIONS, time="day", dropped=["day"], metric="log-loss"))


def write(folder: Path, draft: Draft) -> None:
    write_competition(folder, draft.artefacts, terms=draft.terms, test_set=draft.test_set)


def train_mlp(architecture: bytes, inputs: np.ndarray, targets: np.ndarray, options: Training) -> bytes:
    linear = parse_architecture(architecture).nodes[::2]
    layers = fit_mlp(inputs, targets, [node.cost.shape[-1] for node in linear], options)
    return save(to_named_tensors([node.id for node in linear], layers))


async def test_noise_and_memorization_do_not_reverse_the_ranking(draft: Draft) -> None:
    """A public test set would reward overfitting to its noise or memorizing it. A hidden test set must not."""
    data, architecture = load(draft.artefacts.data), draft.artefacts.architecture
    x, y = data["x"], data["target"]
    noisy = x + np.random.default_rng(0).normal(size=x.shape).astype(np.float32)
    models = [
        train_mlp(architecture, x, y, Training(epochs=12)),
        train_mlp(architecture, noisy, y, Training(epochs=12)),
        train_mlp(architecture, x[:300], y[:300], Training(epochs=80, l2=0, learning_rate=0.01, early_stopping=False)),
    ]
    honest, tuned, memorizer = await score_test_set(draft.artefacts, draft.test_set, models)
    assert honest.gain_lower_bound > draft.prize.min_gain
    assert honest.challenger_score > max(tuned.challenger_score, memorizer.challenger_score)
    assert honest.gain_lower_bound > max(tuned.gain_lower_bound, memorizer.gain_lower_bound)
    assert honest.champion_score == pytest.approx(draft.estimates[1].score, rel=0.1)  # close to the validation estimate


def test_competition_terms_are_derived_from_the_baseline(draft: Draft) -> None:
    terms, loss = tomllib.loads(draft.terms.decode()), -draft.estimates[1].score
    assert [one.model for one in draft.estimates] == ["constant", "linear model", "boosted trees"]
    assert [one.reward > 0 for one in draft.estimates] == [False, False, True]
    assert parse_amount(terms["reward_rate"]) * loss / 4 == pytest.approx(parse_amount(terms["pool"]), rel=1e-3)
    assert terms["min_gain"] * 1e6 == pytest.approx(loss / 40, abs=1)
    assert terms["deadline"].timestamp() == OPTIONS.deadline
    assert "day" not in list_features(parse_preprocessing(draft.artefacts.preprocessing))


def test_hidden_values_do_not_affect_public_files(table: Path, draft: Draft, tmp_path: Path) -> None:
    header, *lines = table.read_text().splitlines()
    lines[-1] = "1e12,,0,never seen,2030-01-01,good"
    (tmp_path / "credit.csv").write_text("\n".join([header, *lines]))
    other = build_competition(tmp_path / "credit.csv", replace(OPTIONS, time="day", dropped=["day"], metric="log-loss"))
    assert (other.artefacts, other.terms) == (draft.artefacts, draft.terms)
    assert other.test_set != draft.test_set
    assert np.abs(load(other.test_set)["x"]).max() == 5


def test_interrupted_creation_can_be_retried_and_overwrites_nothing(draft: Draft, tmp_path: Path) -> None:
    folder = tmp_path / "credit"
    write(folder, draft)
    assert locate_test_set(folder).stat().st_mode & 0o777 == 0o600
    names = sorted(path.name for path in folder.iterdir())
    with pytest.raises(Invalid, match="not empty"):
        write(folder, draft)

    (folder / UNFINISHED).write_text("\n".join(names))
    (folder / "terms.toml").rename(folder / ".terms.toml.0123456789abcdef")
    with pytest.raises(Invalid, match="a different test set"):
        write(folder, replace(draft, test_set=b"other"))
    write(folder, draft)
    assert sorted(path.name for path in folder.iterdir()) == names
    assert (load_artefacts(folder), locate_test_set(folder).read_bytes()) == (draft.artefacts, draft.test_set)


@pytest.mark.usefixtures("short_boosting")
def test_init_summarizes_a_table_whose_rows_all_occur_twice(tmp_path: Path) -> None:
    header, *lines = write_credit_table(tmp_path / "t.csv", rows=600).read_text().splitlines()
    (tmp_path / "t.csv").write_text("\n".join([header, *lines, *lines]))
    arguments = ["--target", "status", "--holdout", "0.3", "--deadline", f"{np.datetime64('today') + 30}T01:00+01:00"]
    folder = tmp_path / "my credit"
    ended = CliRunner().invoke(
        init, [str(folder), "--data", str(tmp_path / "t.csv"), *arguments, "--baseline", "linear"]
    )
    assert ended.exit_code == 0, ended.output
    text = " ".join(ended.stdout.split())
    for part in ("700 public, 500 hidden", "method AUC", "00:00 UTC", "only 500 rows", f"check '{folder}'"):
        assert part in text
    assert "mycredit.split.csv" in "".join(text.split())
    check_artefacts(load_artefacts(folder), rounds=32)


@pytest.mark.parametrize(
    "arguments, why",
    [
        ("--group job", "--data needs a hidden test set"),
        ("--holdout 0.3", "--holdout needs a --deadline"),
        ("--holdout 0.3 --deadline 2020-01-01", "has already passed"),
        ("--holdout 0.3 --deadline 01/02/2090", "is not a date"),
        ("--after 1", "--target cannot be combined with --after"),
    ],
)
def test_nonsensical_init_options_are_usage_errors(table: Path, tmp_path: Path, arguments: str, why: str) -> None:
    ended = CliRunner().invoke(init, [str(tmp_path), "--data", str(table), "--target", "status", *arguments.split()])
    assert (ended.exit_code, why in ended.stderr) == (2, True)


def test_init_without_a_holdout_is_refused(table: Path, tmp_path: Path) -> None:
    ended = CliRunner().invoke(init, [str(tmp_path / "new"), "--data", str(table), "--target", "status"])
    assert (ended.exit_code, "add --holdout 0.3" in ended.stderr) == (2, True)
    assert not (tmp_path / "new").exists()


@pytest.mark.parametrize(
    "change, why",
    [
        ({"metric": "rmse"}, "is for a numeric target"),
        ({"target": "a", "metric": "f1"}, "is for classes"),
        ({"target": "job", "metric": "auc"}, "is for two classes"),
        ({"group": "job"}, "at least 32 groups"),
        ({"group": "status"}, "other than the target"),
        ({"time": "job"}, "holds text"),
        ({"holdout": 1}, "less than 1"),
    ],
)
def test_options_that_do_not_match_the_data_are_rejected_with_the_cause(table: Path, change, why: str) -> None:
    with pytest.raises(Invalid, match=why):
        build_competition(table, replace(OPTIONS, **change))


def test_absurd_target_in_a_hidden_row_is_rejected(table: Path, tmp_path: Path) -> None:
    (tmp_path / "t.csv").write_text(table.read_text() + "1e9,0,0,fixed,2030-01-01,good\n")
    with pytest.raises(Invalid, match="outliers too extreme"):
        build_competition(tmp_path / "t.csv", replace(OPTIONS, target="a", time="day"))


async def test_engine_score_of_an_image_competition_agrees_with_validation(tmp_path: Path) -> None:
    random = np.random.default_rng(0)
    labels, images = random.integers(2, size=800), random.integers(0, 200, (800, 3, 2, 3), np.uint8)
    images[labels == 1, :2, :, :2] += 55
    np.savez(tmp_path / "images.npz", image=images, label=labels)
    draft = build_competition(tmp_path / "images.npz", replace(OPTIONS, target="label", holdout=0.65))
    [scores] = await score_test_set(draft.artefacts, draft.test_set)
    assert draft.measure.name == "accuracy"
    assert scores.champion_score > 700_000
    assert scores.champion_score == pytest.approx(draft.estimates[1].score, abs=70_000)


def test_text_competition_holds_out_the_end_and_uses_a_bigram_baseline(tmp_path: Path) -> None:
    text = "".join(f"{number} is followed by {number + 1}.\n" for number in range(1_200))
    (tmp_path / "a.txt").write_text(text)
    draft = build_competition(tmp_path / "a.txt", Options(deadline=1))
    check_artefacts(draft.artefacts, rounds=32)
    public, hidden = (bytes(load(file)["text"].tolist()).decode() for file in (draft.artefacts.data, draft.test_set))
    assert text.startswith(public)
    assert text[len(public) :].endswith(hidden)
    assert [finding.rule for finding in draft.findings] == [Rule.WEAK_BASELINE]
    architecture = parse_architecture(draft.artefacts.architecture)
    tokens = np.array([list(b"ywy".ljust(architecture.inputs[0].shape[0]))])
    graph = build_graph(architecture, parse_model(architecture, b"", draft.artefacts.parameters))
    assert bytes(graph.run({"text": tokens})["logits"].reshape(-1, 256)[:2].argmax(axis=1).tolist()) == b" e"

    last = FinishedRound(draft.artefacts, draft.test_set, has_winner=False)
    (tmp_path / "b.txt").write_text(text[:5_000])
    with pytest.raises(Invalid, match="at least 500"):
        init_next_round(tmp_path / "next", last, tmp_path / "b.txt", Options(deadline=1, holdout=1))


@pytest.mark.parametrize("labels", [(0.5, 1.5), (0, 1), (0, 2), (0, 1, 2)])
def test_embedded_linear_model_matches_for_regression_and_missing_classes(labels) -> None:
    targets = np.resize(labels, 60)
    inputs = np.random.default_rng(0).normal(size=(60, 3)) + 9 * targets[:, None]
    outputs = 1 if targets.dtype.kind == "f" else max(labels) + 1
    linear = fit_linear(inputs, targets, outputs)
    found = run_layers(embed_linear(linear, [8, 8, outputs]), inputs)
    np.testing.assert_allclose(found, run_layers(linear, inputs), atol=1e-9)
    np.testing.assert_allclose(found[:, 0] if outputs == 1 else found.argmax(axis=1), targets, atol=0.25)


def test_next_round_rejects_reused_rows_and_writes_todays_formats(table: Path, draft: Draft, tmp_path: Path) -> None:
    architecture = draft.artefacts.architecture.replace(b'"float32"', b'"exact"')
    evaluator = draft.artefacts.evaluator.replace(b"evaluator/11", b"evaluator/2")
    old = replace(draft.artefacts, architecture=architecture, evaluator=evaluator)
    last = FinishedRound(old, draft.test_set, has_winner=True)
    with pytest.raises(Invalid, match="100% of the rows to hide are copies of public rows"):
        init_next_round(tmp_path / "next", last, table, Options(deadline=1, holdout=1))
    new = write_credit_table(tmp_path / "new.csv", rows=1_000, seed=1)
    options = Options(deadline=1, holdout=0.6, time="day")
    second = init_next_round(tmp_path / "next", last, new, options)
    assert [json.loads(one.architecture)["engine"] for one in (old, second.artefacts)] == ["exact", "float32"]
    assert [json.loads(one.evaluator)["format"] for one in (old, second.artefacts)] == ["evaluator/2", "evaluator/11"]
    validate_test_set(second.artefacts, second.test_set)
    assert second.notes["rows"] == "3,400 public, 600 hidden"
    description = json.loads(second.artefacts.metadata)["description"]
    assert description.startswith("Predict ")
    assert description.endswith("\n\nThe hidden test set is the latest rows by day.")


@pytest.mark.usefixtures("short_boosting")
def test_next_round_reads_parquet_dates_like_the_first_round(tmp_path: Path) -> None:
    rng = np.random.default_rng(0)
    for name in ("first", "second"):
        days = rng.integers(0, 3_000, 1_200)
        columns = {"sold": np.datetime64("2015-01-01") + days, "price": days + rng.normal(size=len(days))}
        parquet.write_table(pa.table(columns), tmp_path / f"{name}.parquet")
    first = build_competition(
        tmp_path / "first.parquet", Options(deadline=1, holdout=0.5, target="price", baseline="linear", kept=["sold"])
    )
    last = FinishedRound(first.artefacts, first.test_set, has_winner=False)
    second = init_next_round(tmp_path / "next", last, tmp_path / "second.parquet", Options(deadline=1, holdout=1))
    hidden = load(second.test_set)
    assert np.corrcoef(hidden["x"].ravel(), hidden["target"].ravel())[0, 1] > 0.99
