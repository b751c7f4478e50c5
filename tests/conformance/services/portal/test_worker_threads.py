"""The website's worker must start no Arrow thread, which can abort the process at its exit and so void its result."""

import subprocess
import sys

from services.portal.derived.runner import ENVIRONMENT
from tests.kit.paths import ROOT

SCRIPT = """
import numpy as np, psutil
from safetensors.numpy import save
from services.portal.derived.tables import write_csv, write_table
from zarathustra.formats.preprocessing import RawColumn, RawPreprocessing, Target, encode_preprocessing
from zarathustra.kinds.previews.parquet import read_parquet_head

rows = save({"x": np.float32([[0], [1]]), "target": np.float32([1, 2])})
setup = encode_preprocessing(RawPreprocessing((RawColumn("cut", ("fair", "good")),), Target("price")))
(table,), before = write_table(rows, setup).values(), psutil.Process().num_threads()
assert b"good" in write_csv(rows, setup) and read_parquet_head(table, 1)[1]
print(psutil.Process().num_threads() - before)
"""


def test_reading_parquet_starts_no_thread() -> None:
    assert int(subprocess.check_output([sys.executable, "-c", SCRIPT], cwd=ROOT, env=ENVIRONMENT)) == 0  # noqa: S603
