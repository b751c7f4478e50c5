"""A tiny project that needs no torch: that of `goal_projects`, with packages."""

import numpy as np
from safetensors.numpy import save

from tests.kit.scoring.goal_projects import goal_evaluator, goal_request
from zarathustra.formats.packages.contents import TENSOR, Manifest, write_packages
from zarathustra.formats.versions import EVALUATOR_10
from zarathustra.store.unixfs import compute_cid

# A portable package that looks for its data in every way that `os.path` and `pathlib` offer.
PATH_FILES = {
    "lab/data/a.csv": "1,2",
    "lab/__init__.py": """
import glob, os
from pathlib import Path

HERE = Path(__file__).resolve(strict=True).parent
FILE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "data", "a.csv")
assert os.path.exists(FILE) and os.path.lexists(FILE) and os.path.isfile(FILE) and not os.path.islink(FILE)
assert os.path.isdir(HERE) and HERE.is_dir() and not os.path.isfile(HERE) and not (HERE / "absent").exists()
assert open(os.path.abspath("lab/data/a.csv")).read() == open(os.path.realpath("lab/data/a.csv")).read() == "1,2"
assert Path("lab/data/a.csv").absolute().read_text() == (HERE / "data/../data/a.csv").resolve().read_text() == "1,2"
assert Path(os.path.relpath(FILE, HERE)) == Path("data/a.csv")
assert len(glob.glob("lab/*/a.csv")) == len(list(HERE.glob("data/a.csv"))) == len(list(HERE.rglob("*.csv"))) == 1
assert [files for _, _, files in os.walk(HERE / "data")] == [["a.csv"]]
""",
}


def wrap_archive(archive, **arrays):
    return save({TENSOR: np.frombuffer(archive, np.uint8), **arrays})


def packed_data(files, manifest=None):
    """Return a data file with these files, which are texts or bytes by path."""
    contents = {path: text.encode() if isinstance(text, str) else text for path, text in files.items()}
    return wrap_archive(write_packages(contents, manifest or Manifest()))


def packed_request(data, body="import lab\nloss = (model(x) - x) ** 2", package_format=EVALUATOR_10, **changes):
    evaluator = goal_evaluator(body, f'DATA = "{compute_cid(data)}"')
    name = package_format.upper().replace("/", "_")
    return goal_request(evaluator.replace(b"EVALUATOR_7", name.encode(), 1), data=data, **changes)
