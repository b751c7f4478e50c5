"""Tests that the Python API shows progress, and logs the warnings that its results carry."""

from pathlib import Path

import pandas as pd
import pytest

from tests.kit.tables import write_credit_table
from zarathustra import check_project, create_competition, load_predictor
from zarathustra.telemetry.user_warnings import print_warnings

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")


def test_creation_check_and_prediction_show_their_progress_and_warnings(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    table, folder = tmp_path / "credit.csv", tmp_path / "credit"
    write_credit_table(table, rows=2_100)
    rows = pd.read_csv(table)
    number = rows.select_dtypes("float").columns[0]
    calls = (
        lambda: create_competition(
            folder, table, target="status", prize="0.002 ETH", deadline="30d", baseline="linear"
        ),
        lambda: check_project(folder),
        lambda: load_predictor(folder).predict(rows.assign(**{number: 1e9})),
    )
    progress, earlier = [], []
    for call in calls:
        with print_warnings((printed := list[str]()).append):
            warnings = call().warnings
        assert warnings
        assert [text[:50] for text in printed] == [f"Warning: {one}"[:50] for one in warnings if one not in earlier]
        earlier += warnings
        out, err = capsys.readouterr()
        assert out == ""
        progress.append(err.partition(" (")[0])
    assert progress == ["creating the competition", "reading the project", ""]
