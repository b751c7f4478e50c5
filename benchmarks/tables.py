"""Reading a million rows of CSV, beside `pyarrow.csv`: `python -m benchmarks.tables`.

Each reader runs three times in a new process, and the lowest figures count. CPU time is that of the reading, on all
threads; peak memory is that of the whole process, with its imports. We do not depend on pandas, but if it is installed,
pyarrow imports it at the first conversion to numpy. So our reader runs both without and with it.
"""

import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import numpy as np
import pyarrow as pa
from pyarrow import csv

ROWS: Final = 1_000_000
RUNS: Final = 3
HIDE_PANDAS: Final = """
class HidePandas:
    def find_spec(name, *_):
        if name == "pandas":
            raise ImportError(name)
sys.meta_path.insert(0, HidePandas)
"""
IMPORT: Final = "from zarathustra.kinds.loading import load_table"
READERS: Final = {
    "pyarrow.csv": ("from pyarrow.csv import read_csv", "read_csv(path)"),
    "load_table": (HIDE_PANDAS + IMPORT, "load_table(path, 'price')"),
    "with pandas": (IMPORT, "load_table(path, 'price')"),
}
# ru_maxrss would include the memory of this process, which the child inherits until it starts Python.
PROGRAM: Final = """
import pathlib, re, sys, time
{}
path, start = pathlib.Path(sys.argv[1]), time.process_time()
{}
print(time.process_time() - start, re.search(r"VmHWM:\\s*(\\d+)", open("/proc/self/status").read())[1])
"""


def main() -> None:
    """Measure and print."""
    print(f"{'table':<28}{'reader':<14}{'CPU s':>7}{'MiB':>7}{'× time':>8}{'× memory':>10}")
    with TemporaryDirectory() as folder:
        path = Path(folder, "table.csv")
        for name, columns in build_tables().items():
            csv.write_csv(
                pa.table(columns), path, csv.WriteOptions(quoting_style="needed" if "quoted" in name else "none")
            )
            costs = np.array([np.min([measure(reader, path) for _ in range(RUNS)], axis=0) for reader in READERS])
            label = f"{name}, {path.stat().st_size >> 20} MiB"
            for reader, (seconds, memory), ratios in zip(READERS, costs, costs / costs[0], strict=True):
                print(f"{label:<28}{reader:<14}{seconds:>7.2f}{memory:>7.0f}{ratios[0]:>8.1f}{ratios[1]:>10.1f}")


def build_tables() -> dict[str, dict[str, Any]]:
    """Return a table of numbers, one of all column types, and one that also has quotes and a text id in each row."""
    random = np.random.default_rng(0)
    numbers = {f"x{number}": random.normal(50, 20, ROWS).round(4) for number in range(11)}
    price = {"price": random.integers(10_000, 900_000, ROWS)}
    mixed = {
        **{name: numbers[name] for name in list(numbers)[:5]},
        "rooms": random.integers(1, 9, ROWS),
        "age": pa.array(random.integers(0, 120, ROWS), mask=random.random(ROWS) < 0.1),
        "area": random.choice(["north", "south", "east", "west"], ROWS),
        "town": random.choice([f"town {number}" for number in range(500)], ROWS),
        "built": np.datetime64("1990-01-01") + random.integers(0, 10_000, ROWS),
        "sold": np.datetime64("2020-01-01T00:00:00") + random.integers(0, 10**8, ROWS),
        **price,
    }
    ids = [f"H-{number:07}" for number in range(ROWS)]
    return {"numbers": numbers | price, "mixed": mixed, "quoted with ids": {"id": ids, **mixed}}


def measure(reader: str, path: Path) -> tuple[float, float]:
    """Return the CPU seconds and the peak memory in MiB of one run."""
    command = [sys.executable, "-c", PROGRAM.format(*READERS[reader]), str(path)]
    seconds, kibibytes = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.split()  # noqa: S603
    return float(seconds), int(kibibytes) / 1024


if __name__ == "__main__":
    main()
