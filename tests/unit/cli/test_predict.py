"""Offline tests for `project predict` and `project export` on a folder created by `project init`."""

import io
import subprocess
import sys
import tracemalloc
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from click.testing import CliRunner, Result
from onnxruntime import InferenceSession

from zarathustra.authoring.competitions.creation import Options, init_competition
from zarathustra.cli.errors import describe_error
from zarathustra.cli.owner.project import project
from zarathustra.core.errors import Invalid

NEW_ROWS = "area,size\nNORTH,100\nsouth,100\nmoon,50\n"


@pytest.fixture(scope="module")
def houses(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A house price project. Prices are 2,500 per square metre, plus 90,000 in the north."""
    folder, random = tmp_path_factory.mktemp("houses"), np.random.default_rng(1)
    size, area = random.uniform(30, 200, 2_000).round(1), random.choice(["north", "south", "east"], 2_000)
    price = 2_500 * size + 90_000 * (area == "north") + random.normal(0, 5_000, 2_000)
    pd.DataFrame({"size": size, "price": price, "area": area}).to_csv(folder / "houses.csv", index=False)
    (folder / "new.csv").write_text(NEW_ROWS)
    init_competition(
        folder / "project", folder / "houses.csv", Options(deadline=2**32, target="price", baseline="linear")
    )
    return folder


def run(folder: Path, *arguments: object) -> Result:
    environment = {"XDG_CONFIG_HOME": str(folder), "ZARATHUSTRA_NETWORK": None}
    return CliRunner(env=environment).invoke(project, [str(one) for one in arguments], catch_exceptions=False)


def test_predict_prints_prices_for_raw_rows_and_names_the_model(houses: Path) -> None:
    result = run(houses, "predict", houses / "project", houses / "new.csv", "--keep", "area")

    table = pd.read_csv(io.StringIO(result.stdout))
    assert list(table) == ["area", "price"]
    np.testing.assert_allclose(table["price"][:2], [340_000, 250_000], rtol=0.02)
    assert len(table) == 3
    assert "the baseline" in result.stderr
    assert "area: 1 of 3 rows have a category that was not seen" in result.stderr


def test_exported_onnx_model_matches_predict(houses: Path, tmp_path: Path) -> None:
    run(houses, "export", houses / "project", tmp_path / "model.onnx")
    run(houses, "predict", houses / "project", houses / "new.csv", "--output", tmp_path / "out.csv")

    rows = pd.read_csv(houses / "new.csv")
    feed = {"size": rows["size"].to_numpy(float), "area": rows["area"].to_numpy(object)}
    (prices,) = InferenceSession(tmp_path / "model.onnx").run(["price"], feed)
    np.testing.assert_allclose(prices, pd.read_csv(tmp_path / "out.csv")["price"], rtol=1e-6)


@pytest.mark.parametrize("command", ["predict", "export"])
def test_existing_output_is_overwritten_only_with_force(houses: Path, tmp_path: Path, command: str) -> None:
    output = tmp_path / "mine"
    output.write_text("mine")
    arguments = [
        command,
        houses / "project",
        *([houses / "new.csv", "--output"] if command == "predict" else []),
        output,
    ]

    with pytest.raises(Invalid, match="add --force"):
        run(houses, *arguments)
    assert output.read_text() == "mine"
    assert run(houses, *arguments, "--force").exit_code == 0
    assert b"price" in output.read_bytes()


def test_predict_names_a_missing_column_and_writes_nothing(houses: Path, tmp_path: Path) -> None:
    (tmp_path / "new.csv").write_text("area,rooms\nnorth,3\n")
    with pytest.raises(Invalid, match="size") as caught:
        run(houses, "predict", houses / "project", tmp_path / "new.csv", "--output", tmp_path / "out.csv")
    assert "project's data set" not in describe_error(caught.value)
    assert not (tmp_path / "out.csv").exists()


@pytest.mark.parametrize(
    ("name", "cause"), [("7", "needs a network"), ("nowhere", "neither a project id nor a folder")]
)
def test_predict_without_a_model_is_a_usage_error(houses: Path, name: str, cause: str) -> None:
    result = run(houses, "predict", name, houses / "new.csv")
    assert result.exit_code == 2
    assert cause in result.stderr


def test_predict_imports_no_optional_dependency(houses: Path) -> None:
    program = (
        "import sys, pathlib; from zarathustra.sdk.inference.loading import load_predictor; "
        "load_predictor(pathlib.Path(sys.argv[1], 'project')).predict(sys.argv[1] + '/new.csv'); "
        "sys.exit(sorted({'torch', 'onnx', 'sklearn', 'PIL'} & set(sys.modules)) or None)"
    )
    subprocess.run([sys.executable, "-c", program, houses], check=True)  # noqa: S603


def test_predicting_a_few_rows_reserves_little_memory(houses: Path) -> None:
    tracemalloc.start()
    try:
        run(houses, "predict", houses / "project", houses / "new.csv")
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < 50 * 2**20
