"""A tiny project that needs no torch: that of `goal_projects`, with packages."""

import numpy as np
from safetensors.numpy import save

from tests.kit.scoring.goal_projects import goal_evaluator, goal_request
from zarathustra.formats.packages.contents import TENSOR, Manifest, write_packages
from zarathustra.formats.versions import EVALUATOR_10
from zarathustra.store.unixfs import compute_cid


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
