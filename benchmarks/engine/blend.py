"""Converts and checks a large blend of boosted trees: `python -m benchmarks.engine.blend [--trees 1000]`

The project is a default competition on a table with 20 columns and a category of 400 values. The blend has five folds
of LightGBM, XGBoost and CatBoost; fitting it takes most of the time.
"""

import argparse
import time
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

from tests.kit.customers import TARGET, fit_blend, generate_customers
from zarathustra import create_competition, load_predictor
from zarathustra.converters import import_model
from zarathustra.datasets.sources import load_fitted_rows
from zarathustra.formats.model_file import measure_usage
from zarathustra.formats.open_architecture import parse_open_architecture
from zarathustra.formats.preprocessing import apply_preprocessing

PROJECT_ROWS: Final = 100_000
BLEND_ROWS: Final = 15_000


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--trees", type=int, default=1000, help="in each of the 15 models")
    trees = parser.parse_args().trees
    with TemporaryDirectory() as name:
        folder, rows = Path(name, "project"), generate_customers(PROJECT_ROWS)
        create_competition(folder, rows, target=TARGET, holdout=0.15, deadline="30d", baseline="linear")
        time_blend(trees, folder)


def time_blend(trees: int, folder: Path) -> None:
    preprocessing: Any = load_predictor(folder).preprocessing
    project, table = (
        parse_open_architecture((folder / "architecture.json").read_bytes()),
        generate_customers(BLEND_ROWS),
    )
    blend = fit_blend(table, trees=trees)
    rows = apply_preprocessing(preprocessing, load_fitted_rows(table, preprocessing))
    started = time.process_time()
    usage = measure_usage(project, import_model(blend, project, rows=rows, preprocessing=preprocessing))
    print(f"Converting {len(blend) * trees:,} trees takes {time.process_time() - started:.1f} CPU seconds.")
    print(f"The blend takes {usage.work / usage.max_work:.0%} of the project's max_work.")


if __name__ == "__main__":
    main()
