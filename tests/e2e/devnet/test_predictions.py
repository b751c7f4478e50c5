"""Holds a competition on 250,000 predictions on a whole network, with the commands of its guide."""

import os
import re
import subprocess
import sys
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from sklearn.metrics import roc_auc_score

from tests.kit.terminal import pass_deadline, run_command, run_network

ROWS = 255_000
CODE = "https://example.org/delays/tree/3f2a9c1"
WALLET = "0x" + "77" * 20


def write_files() -> None:
    """Write the owner's files and solution, its own predictions, and a contributor's better ones."""
    random = np.random.default_rng(0)
    rows = pd.DataFrame({"id": range(ROWS), "hour": random.normal(size=ROWS), "wind": random.normal(size=ROWS)})
    Path("files").mkdir()
    rows.to_csv("files/test.csv", index=False)
    late = (rows["hour"] + rows["wind"] + random.logistic(size=ROWS) > 0).astype(int)
    for name, values in {"solution": late, "by-hour": rows["hour"], "predictions": rows["hour"] + rows["wind"]}.items():
        rows[["id"]].assign(late=values).to_csv(f"{name}.csv", index=False)


def run(arguments: str) -> str:
    printed = run_command(f"zarathustra {arguments}")
    sys.stdout.write(f"$ zarathustra {arguments}\n{printed}")
    return printed


@pytest.mark.slow
def test_file_of_predictions_wins_without_gas_and_is_verified(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    write_files()
    both = pd.read_csv("solution.csv").merge(pd.read_csv("predictions.csv"), on="id")
    expected = roc_auc_score(both["late_x"], both["late_y"])

    with run_network("zarathustra devnet up --directory network"):
        run("network add contributor network/network.json")
        keys = "--key-file network/development-owner.json --password-file network/development-password"
        run(f"config init owner --network network/network.json {keys}")
        data = "--predictions --data files --solution solution.csv --metric auc --model by-hour.csv"
        run(f"project init delays {data} --deadline 1h --prize '2 ETH'")
        run("project publish delays --yes")
        run("config use contributor")
        run("project pull 2")
        assert Path("project-2/data/test.csv").read_bytes() == Path("files/test.csv").read_bytes()
        assert "place 1 of 1" in run("submission submit 2 predictions.csv")

        pass_deadline(2)
        run("--profile owner project release-test-set 2 --wait")
        score = re.search(r"AUC (0\.\d+)\ngain", printed := run("submission resume --wait"))
        assert float(score[1]) == pytest.approx(expected, abs=1e-3)  # which includes the leaderboard's rows
        assert "You won project 2" in printed
        assert "has not delivered" in run("project leaderboard 2 --verify")
        run(f"submission deliver 2 {CODE}")
        assert CODE in run("project leaderboard 2")
        assert "2 ETH" in run(f"account withdraw --to {WALLET}")
        run("verify 2 2")
        refusal = subprocess.getoutput("zarathustra project export 2 model.onnx")  # noqa: S605, S607
        assert "no model for new data" in " ".join(refusal.split())
