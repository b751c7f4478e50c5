"""`project init` on a million rows, beside one plain fit: `python -m benchmarks.competitions.large_table`

The table is a CSV file of generated sales, with a timestamp, two categorical and eight numeric columns. The command
runs as a user runs it, with the default baseline. The peer reads the same file with pandas, adds the same calendar
columns, and fits scikit-learn's HistGradientBoostingRegressor with its defaults on the public rows. Each runs once, in
a new process, on one thread. Both are then scored on the hidden rows. The goal is about two CPU minutes and 2 GiB.
"""

import argparse
import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra import load_predictor

HIDDEN_ROWS: Final = 15_000
# ru_maxrss would include the memory of this process, which the child inherits until it starts Python.
MEASURED: Final = """
import atexit, re, sys, time
status = lambda: re.search(r"VmHWM:\\s*(\\d+)", open("/proc/self/status").read())[1]
atexit.register(lambda: print(time.process_time(), status()))
"""
INIT: Final = """
import runpy
options = "--data sales.csv --target sales --time at --holdout {holdout} --deadline 30d"
sys.argv[1:] = ["project", "init", "project", *options.split()]
runpy.run_module("zarathustra.cli", run_name="__main__")
"""
PEER: Final = f"""
import numpy as np, pandas as pd
from sklearn.ensemble import HistGradientBoostingRegressor
rows = pd.read_csv("sales.csv", parse_dates=["at"], dtype={{"shop": "category", "channel": "category"}})
target, at = rows.pop("sales"), rows.pop("at")
rows["at"] = (at - pd.Timestamp("2000-01-01")).dt.days
for part in ("year", "month", "day", "day_of_week", "day_of_year", "hour", "minute"):
    rows[part] = getattr(at.dt, part)
model = HistGradientBoostingRegressor(random_state=0).fit(rows[:-{HIDDEN_ROWS}], target[:-{HIDDEN_ROWS}])
np.save("peer.npy", model.predict(rows[-{HIDDEN_ROWS}:]))
"""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", type=int, default=1_000_000, help="at least 50,000")
    sales = draw_sales(parser.parse_args().rows)
    with TemporaryDirectory() as name:
        folder, hidden = Path(name), sales[-HIDDEN_ROWS:]
        sales.to_csv(folder / "sales.csv", index=False)
        costs = [measure(program, folder) for program in (INIT.format(holdout=HIDDEN_ROWS / len(sales)), PEER)]
        predictions = load_predictor(folder / "project").predict(hidden).values, np.load(folder / "peer.npy")
    print(f"{'program':<24}{'CPU s':>7}{'MiB':>7}{'RMSE':>8}")
    for label, (seconds, memory), found in zip(("project init", "one plain fit"), costs, predictions, strict=True):
        print(f"{label:<24}{seconds:>7.1f}{memory:>7.0f}{np.sqrt(np.mean((found - hidden['sales']) ** 2)):>8.3f}")


def draw_sales(rows: int) -> Any:
    """Generate three years of sales with seasons, interactions and missing values. The noise has an RMSE of 3."""
    random = np.random.default_rng(0)
    at = pd.Timestamp("2021-01-01") + pd.to_timedelta(np.cumsum(random.integers(1, 189 * 10**6 // rows, rows)), "s")
    x, shop = random.normal(size=(8, rows)).round(4), random.integers(200, size=rows)
    channel = random.choice(["store", "web", "phone"], rows)
    season = 10 * np.sin(at.day_of_year / 58) + 8 * (at.day_of_week >= 5) + 6 * (at.hour > 16) * (channel == "web")
    effects = random.normal(0, 4, 200)[shop] + 5 * x[0] + 3 * x[1] * x[2] + 4 * np.abs(x[3]) + 2 * np.sin(3 * x[4])
    x[5, random.random(rows) < 0.1] = np.nan
    numbers = {f"x{number}": values for number, values in enumerate(x)}
    sales = (100 + season.to_numpy() + effects + random.normal(0, 3, rows)).round(2)
    return pd.DataFrame(
        {"at": at, "shop": np.char.add("shop ", shop.astype(str)), "channel": channel, **numbers, "sales": sales}
    )


def measure(program: str, folder: Path) -> tuple[float, float]:
    """Run a program in the folder, print its output, and return its CPU seconds and its peak memory in MiB."""
    command, environment = [sys.executable, "-c", MEASURED + program], {**os.environ, "OMP_NUM_THREADS": "1"}
    ended = subprocess.run(command, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True, check=True)  # noqa: S603
    *output, costs = ended.stdout.splitlines(keepends=True)
    print("".join(output), end="")
    seconds, kibibytes = costs.split()
    return float(seconds), int(kibibytes) / 1024


if __name__ == "__main__":
    main()
