"""Offline tests for `project check` on a competition."""

import json
import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner, Result
from safetensors.numpy import save

from tests.kit.paths import ROOT
from tests.kit.project_folder import write_competition
from tests.kit.scoring.holdout import HIDDEN_ROWS, TRAINING_FILE, build_rows
from zarathustra.cli.main import cli
from zarathustra.sdk.projects.folder import locate_test_set
from zarathustra.sdk.publishing.folders import load_project


def run_check(folder: Path, *options: str, home: Path) -> Result:
    environ = {"XDG_CONFIG_HOME": str(home), "ZARATHUSTRA_NETWORK": None, "ZARATHUSTRA_PROFILE": None}
    return CliRunner().invoke(cli, ["project", "check", str(folder), *options], env=environ)


def test_offline_check_scores_the_baseline_and_reports_skipped_checks(tmp_path: Path) -> None:
    folder = write_competition(tmp_path / "my squares")
    moved = locate_test_set(folder).rename(tmp_path / "secret rows")
    baseline = json.loads(run_check(folder, "--test-set", str(moved), "--json", home=tmp_path).stdout)["baseline"]
    out = run_check(folder, "--test-set", str(moved), home=tmp_path).stdout
    text = " ".join(out.split())
    assert baseline["test_score"] != baseline["training_score"]
    assert f"RMSE {-baseline['test_score'] / 1e6:.3f} on the hidden test set" in text
    assert "a proven gain of 0.01000 in RMSE earns 0.01 ETH, rising linearly to 2 ETH for a gain of 2.000" in text
    assert "deadline 2100-01-01 00:00 UTC" in text
    assert "no network is configured" in text
    assert shlex.split(out.splitlines()[-1])[-3:] == [str(folder), "--test-set", str(moved)]


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (None, "the hidden test set is missing"),
        (TRAINING_FILE, "this is the public training file"),
        (save(build_rows(HIDDEN_ROWS + 1, seed=2)), "not what the evaluator declares"),
    ],
    ids=["missing", "training file", "other size"],
)
def test_check_names_a_missing_or_invalid_test_set_file(content: bytes | None, message: str, tmp_path: Path) -> None:
    folder = write_competition(tmp_path / "squares")
    locate_test_set(folder).unlink()
    if content:
        locate_test_set(folder).write_bytes(content)
    error = str(run_check(folder, home=tmp_path).exception)
    assert message in error
    assert str(locate_test_set(folder)) in error


@pytest.mark.parametrize(
    ("terms", "message"),
    [
        ("deadline = 2020-01-01", "deadline: 2020-01-01 00:00 UTC has already passed"),
        ("", "deadline: a project with a hidden test set needs one"),
        ("deadline = 2100-01-01\nattempt_blocks = 2", "attempt_blocks in terms.toml is 2"),
    ],
)
def test_check_reports_unworkable_terms(terms: str, message: str, tmp_path: Path) -> None:
    error = run_check(write_competition(tmp_path / "squares", terms=terms), home=tmp_path).exception
    assert str(error).startswith(f"bad_terms: {message}")


def test_hidden_test_set_with_a_narrow_dtype_is_sealed_byte_for_byte(tmp_path: Path) -> None:
    folder, rows = write_competition(tmp_path / "squares"), build_rows(HIDDEN_ROWS, seed=2)
    locate_test_set(folder).write_bytes(content := save({**rows, "large": rows["large"].astype("u2")}))
    assert load_project(folder).test_set == content


def test_check_rejects_a_test_set_for_a_project_without_one(tmp_path: Path) -> None:
    result = run_check(ROOT / "examples" / "square", "--test-set", __file__, home=tmp_path)
    assert "declares no hidden test set" in str(result.exception)
