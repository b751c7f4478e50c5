"""Times what a user waits for, on a table with 20 columns and a category of 400 values.

    python -m benchmarks.engine.waits [--scale 0.1]

The commands run as a user runs them, each once and in a new process. `project predict` runs on two sizes, to show
whether its memory grows. The blend has five folds of LightGBM, XGBoost and CatBoost; fitting it takes most of the time.

The peer is a script with pandas and LightGBM on one thread. It fits as many trees and leaves as the baseline has, but
only once and without validation, and then predicts the smaller file.
"""

import argparse
import subprocess
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import pyarrow as pa
from pyarrow import csv

from benchmarks.competitions.large_table import MEASURED
from tests.kit.customers import CATEGORIES, TARGET, fit_blend, generate_customers
from zarathustra import load_predictor
from zarathustra.converters import import_model
from zarathustra.datasets.sources import load_fitted_rows
from zarathustra.formats.model_file import measure_usage
from zarathustra.formats.open_architecture import parse_open_architecture
from zarathustra.formats.preprocessing import apply_preprocessing
from zarathustra.scoring.float32.native import load_kernels

COMMAND_LINE: Final = 'import runpy; runpy.run_module("zarathustra.cli", run_name="__main__")'
INIT: Final = f"project init project --data rows.csv --target {TARGET} --holdout 0.15 --deadline 30d"
PREDICT: Final = "project predict project rows.csv --output predictions.csv --force"
PEER_READ: Final = f"""
import lightgbm, pandas as pd
rows = pd.read_csv("rows.csv", dtype=dict.fromkeys({list(CATEGORIES)}, "category"))
target = rows.pop("{TARGET}")
"""
PEER_FIT: Final = """
model, public = lightgbm.LGBMRegressor(n_estimators=300, num_leaves=63, n_jobs=1), round(0.85 * len(rows))
model.fit(rows[:public], target[:public]).booster_.save_model("peer.txt")
"""
PEER_PREDICT: Final = """
pd.Series(lightgbm.Booster(model_file="peer.txt").predict(rows, num_threads=1)).to_csv("peer.csv", index=False)
"""
STEPS: Final = ((100_000, INIT, PEER_FIT), (250_000, PREDICT, PEER_PREDICT), (1_000_000, PREDICT, ""))
BLEND_ROWS: Final = 15_000


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--scale", type=float, default=1, help="multiplies the numbers of rows and trees")
    scale = parser.parse_args().scale
    print(f"kernels: {load_kernels().name}\n\n{'step':36} seconds  CPU seconds  peak MiB")
    with TemporaryDirectory() as folder:
        for rows, command, peer in STEPS:
            time_command(command, peer, round(scale * rows), Path(folder))
        time_blend(round(scale * 1000), Path(folder, "project"))


def time_command(command: str, peer: str, rows: int, folder: Path) -> None:
    csv.write_csv(pa.table(generate_customers(rows)), folder / "rows.csv", csv.WriteOptions(quoting_style="none"))
    time_program(f"{' '.join(command.split()[:2])}, {rows:,} rows", folder, COMMAND_LINE, *command.split())
    if peer:
        time_program("  pandas and LightGBM", folder, PEER_READ + peer)


def time_program(label: str, folder: Path, source: str, *arguments: str) -> None:
    program, started = [sys.executable, "-c", MEASURED + source, *arguments], time.monotonic()
    ended = subprocess.run(program, cwd=folder, capture_output=True, text=True, check=False)  # noqa: S603
    if ended.returncode:
        sys.exit(ended.stderr)
    seconds, kibibytes = map(float, ended.stdout.split()[-2:])
    print(f"{label:36} {time.monotonic() - started:7.1f} {seconds:12.1f} {kibibytes / 1024:9.0f}", flush=True)


def time_blend(trees: int, folder: Path) -> None:
    preprocessing: Any = load_predictor(folder).preprocessing
    project, table = (
        parse_open_architecture((folder / "architecture.json").read_bytes()),
        generate_customers(BLEND_ROWS),
    )
    blend = fit_blend(table, trees=trees)
    rows = apply_preprocessing(preprocessing, load_fitted_rows(table, preprocessing))
    started, cpu_started = time.monotonic(), time.process_time()
    usage = measure_usage(project, import_model(blend, project, rows=rows, preprocessing=preprocessing))
    label = f"convert and check {len(blend) * trees:,} trees"
    print(f"{label:36} {time.monotonic() - started:7.1f} {time.process_time() - cpu_started:12.1f}")
    print(f"\nThe blend takes {usage.work / usage.max_work:.0%} of the project's max_work.")


if __name__ == "__main__":
    main()
