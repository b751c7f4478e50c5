"""Runs every op of the float32 engine on NaN and infinite inputs.

python -m tests.kit.scoring.non_finite [LIBRARY]       prints a digest for each op, by default of the reference
"""

import json
import sys
from dataclasses import replace
from pathlib import Path

import numpy as np

from tests.kit.scoring.float32 import compute_bits
from tests.kit.scoring.fused_graphs import build_fused_graph
from zarathustra.scoring.float32 import digest
from zarathustra.scoring.float32.graph import Graph
from zarathustra.scoring.float32.native import NativeKernels
from zarathustra.scoring.float32.reference import Kernels
from zarathustra.scoring.self_test import ALL_OPS, digest_array, iter_cases

NON_FINITE = (np.nan, -np.nan, np.inf, -np.inf)
ROWS = 19
FUSED_GRAPHS = 40
OTHER_CASES = {
    "Div": None,
    "FillNaN": None,
    "Where": ({}, ((5, 6),) * 3),
    "Expand": ({"shape": (5, 6)}, ((5, 1),)),
    "Gather": ({"count": 2}, ((5, 6),)),
    "Lookup": ({"keys": 1}, ((5, 6),)),
}
SETUPS = ALL_OPS | digest.OPEN_CASES | digest.ARCHITECTURE_3_CASES | OTHER_CASES


def poison(x, random):
    """Return rows with each non-finite value first, last, anywhere and everywhere, and mixed and clean rows."""
    rows = np.resize(x, (ROWS, x[0].size))
    if x.dtype.kind == "f":
        places = (0, -1, random.integers(x[0].size), slice(None))
        for row, (place, value) in enumerate((place, value) for place in places for value in NON_FINITE):
            rows[row, place] = value
        rows[-2, ::3] = np.resize(NON_FINITE[2:], rows[-2, ::3].shape)
        rows[-1, ::2] = -np.inf  # a mask
    return rows.reshape(ROWS, *x.shape[1:])


def run_case(kernels, case):
    """Poison each input alone, and then all together."""
    random = np.random.Generator(np.random.Philox(1))
    inputs = [
        np.concatenate(
            [
                poison(x, random) if poisoned in (number, None) else np.resize(x, (ROWS, *x.shape[1:]))
                for poisoned in (*range(len(case.inputs)), None)
            ]
        )
        for number, x in enumerate(case.inputs)
    ]
    tensors = {"index": np.int32([4, 0])} if case.op == "Gather" else case.tensors
    return digest._run_case(kernels, replace(case, inputs=inputs, tensors=tensors))


def run_fused_graph(kernels, seed):
    architecture, tensors, samples = build_fused_graph(seed, 3, 300)
    x = poison(samples["x"], np.random.Generator(np.random.Philox(seed)))
    return compute_bits(Graph(architecture, tensors, kernels), {"x": x}).ravel()


def compute_digests(kernels):
    cases = {case.op: case for case in iter_cases(SETUPS, seed=1)}
    cases |= {f"wide {case.op}": case for case in iter_cases(digest.WIDE_CASES, seed=1)}
    cases["Trees"] = digest._build_forest_case(digest.KINDS[1:])
    with np.errstate(all="ignore"):
        outputs = {name: run_case(kernels, case) for name, case in cases.items()}
        outputs["fused ops"] = np.concatenate([run_fused_graph(kernels, seed) for seed in range(FUSED_GRAPHS)])
    return {name: digest_array(values) for name, values in outputs.items()}


if __name__ == "__main__":
    chosen = NativeKernels(Path(sys.argv[1])) if sys.argv[1:] else Kernels()
    print(json.dumps(compute_digests(chosen), indent=2))  # noqa: T201
