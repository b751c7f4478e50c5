"""Tests for the static checks on a Python evaluator's source, which run before it is executed."""

import numpy as np
import pytest
from safetensors.numpy import save

from tests.kit.scoring.artefacts import (
    PYTHON_EVALUATOR,
    SQUARE,
    build_squares,
    encode_file,
    evaluator,
    python_data_evaluator,
)
from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.formats.architecture import EXACT, parse_architecture
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.formats.limits import MAX_EVALUATOR_BYTES
from zarathustra.formats.python_evaluator import (
    PythonEvaluator,
    is_python,
    parse_python_evaluator,
    prepare_python,
)

FUNCTION = b"def evaluate(model, rng): return 1\n"
DATA_FUNCTION = b"def evaluate(model, rng, data): return 1\n"
DATA = build_squares(rows=300)


def test_python_evaluator_is_detected_by_its_first_character() -> None:
    assert is_python(PYTHON_EVALUATOR)
    assert is_python(b"")
    assert not is_python(b"\n " + evaluator())


def test_constants_are_read_without_running_the_file() -> None:
    assert parse_python_evaluator(PYTHON_EVALUATOR) == PythonEvaluator(samples=256, loss_range=4)
    annotated = b"SAMPLES: int = 300\nLOSS_RANGE: float = 2\n" + FUNCTION
    assert parse_python_evaluator(annotated) == PythonEvaluator(samples=300, loss_range=2)
    assert parse_python_evaluator(b"1 / 0\n" + FUNCTION) == PythonEvaluator(samples=1024, loss_range=None)
    largest = b"SAMPLES = 65536\nLOSS_RANGE = 1000.0\n" + FUNCTION
    assert parse_python_evaluator(largest) == PythonEvaluator(samples=65_536, loss_range=1000)


def test_helper_code_outside_the_evaluate_function_is_accepted() -> None:
    source = b"TABLE = [1, 2]\ndef look_up(row): return TABLE[row]\n" + FUNCTION
    assert parse_python_evaluator(source.ljust(MAX_EVALUATOR_BYTES)) == PythonEvaluator(samples=1024, loss_range=None)


@pytest.mark.parametrize(
    "imports",
    [b"import numpy as np, math", b"from math import sqrt", b"from zarathustra.scoring.metrics import LOSSES"],
)
def test_allowed_import_is_accepted(imports: bytes) -> None:
    assert parse_python_evaluator(imports + b"\n" + FUNCTION)


def test_exact_functions_and_small_rounds_require_an_exact_engine() -> None:
    source = b"from zarathustra.exact.elementwise import exp\n" + FUNCTION
    assert parse_python_evaluator(source, "exact")
    few = b'SAMPLES = 4\nDATA = "bafk"\ndef evaluate(model, rng, data): return data.rows[0]\n'
    assert parse_python_evaluator(few, "exact").samples == 4
    for refused in (source, few):
        with pytest.raises(Invalid):
            parse_python_evaluator(refused)


@pytest.mark.parametrize(
    "source",
    [
        b"import os\n" + FUNCTION,
        b"import numpy.linalg\n" + FUNCTION,
        b"from . import x\n" + FUNCTION,
        b"def evaluate(model, rng):\n    import random\n",
        b"def evaluate(model): return 1\n",
        b"evaluate = max\n",
        b"SAMPLES = 255\n" + FUNCTION,
        b"SAMPLES = 1024.0\n" + FUNCTION,
        b"SAMPLES = 2 * 512\n" + FUNCTION,
        b"LOSS_RANGE = 0\n" + FUNCTION,
        b"LOSS_RANGE = 1001\n" + FUNCTION,
        b"LOSS_RANGE = True\n" + FUNCTION,
        b"LOSS_RANGE = '4'\n" + FUNCTION,
        b"def f[T](x: T): pass\n" + FUNCTION,  # Python 3.12 syntax
        b"DATA = 'bafk'\n" + FUNCTION,
        DATA_FUNCTION,
        b"DATA = 'ba' + 'fk'\n" + DATA_FUNCTION,
        b"DATA = 5\n" + DATA_FUNCTION,
        b"x = 1; DATA = 'bafk'\n" + DATA_FUNCTION,  # operators would not fetch it
        b'"""\nDATA = "bafk"\n"""\n' + FUNCTION,  # operators would fetch this one needlessly
        b"DATA = 'bafk'\nDATA = 'bafy'\n" + DATA_FUNCTION,
        b"x = (\n",
        b"\xff",
        b"x = '\0'\n" + FUNCTION,
        b"-" * 60_000 + b"1",
        b"a" + b".b" * 30_000,
    ],
)
def test_invalid_or_non_reproducible_source_is_rejected(source: bytes) -> None:
    with pytest.raises(Invalid, match=r"^bad_evaluator:"):
        parse_python_evaluator(source)


def test_oversized_file_is_rejected_without_parsing() -> None:
    with pytest.raises(Invalid, match=r"^oversize:"):
        parse_python_evaluator(b"(" * (MAX_EVALUATOR_BYTES + 1))


@pytest.mark.parametrize(("samples", "rounds"), [(65_536, 128), (1024, 8)])
def test_evaluator_over_the_work_budget_is_rejected(samples: int, rounds: int) -> None:
    with pytest.raises(Invalid):
        prepare_python(parse_architecture(SQUARE), f"SAMPLES = {samples}\n".encode() + FUNCTION, b"", rounds)


def test_maximum_round_count_fits_the_budget() -> None:
    prepare_python(parse_architecture(SQUARE), FUNCTION, b"", 128)
    with pytest.raises(
        Invalid, match=r"^bad_data:"
    ):  # the size is within the budget, so the file is read and rejected for its content
        prepare_python(parse_architecture(SQUARE), b"DATA = 'bafk'\n" + DATA_FUNCTION, bytes(MAX_DATA_BYTES), 128)


def test_data_set_may_have_any_tensor_names_and_shapes() -> None:
    assert prepare_python(parse_architecture(SQUARE), python_data_evaluator(DATA), DATA, 16).has_data
    assert {name: values.shape for name, values in read_arrays(DATA).items()} == {"x": (300, 1), "y": (300,)}
    deep = np.zeros((1, 1, 1, 1, 1, 2), np.float32)
    assert read_arrays(save({"x": deep}, metadata={"format": "np"}))["x"].shape == deep.shape


def test_arrays_over_the_limit_are_rejected_as_oversize() -> None:
    with pytest.raises(Invalid, match=r"^oversize:"):
        read_arrays(bytes(MAX_DATA_BYTES + 1))


@pytest.mark.parametrize(
    "content",
    [
        b"",
        DATA[:-1],
        DATA.replace(b"[300]", b"[-30]").replace(b"[300,1]", b"[-30,-10]"),
        encode_file(b'{"x":5}'),
        encode_file(b'{"x":{"dtype":"F32","shape":[0,5],"data_offsets":[0,0]}}'),
        encode_file(b'{"x":{"dtype":"F32","shape":[1,1,1,1,1,1,1],"data_offsets":[0,4]}}', bytes(4)),
        encode_file(b'{"x":{"dtype":"F64","shape":[1],"data_offsets":[0,8]}}', bytes(8)),
    ],
    ids=["missing", "cut", "negative shape", "no tensor", "no rows", "many directions", "type"],
)
def test_malformed_data_file_is_rejected(content: bytes) -> None:
    with pytest.raises(Invalid, match=r"^bad_data:"):
        prepare_python(parse_architecture(SQUARE), python_data_evaluator(DATA), content, 16)


SIMULATOR = b"SAMPLES = 8\nCALLS = 1000\nLOSS_RANGE = 4\nDIFFERENCE_RANGE = 1\nGRID = 1e-6\n" + FUNCTION


def test_simulator_declares_its_calls_and_may_run_few_episodes() -> None:
    declared = parse_python_evaluator(SIMULATOR, "exact")
    assert (declared.samples, declared.calls, declared.difference_range) == (8, 1000, 1.0)
    assert declared.max_samples_per_round == 8000


@pytest.mark.parametrize(
    "changed",
    [(b"CALLS = 1000", b"CALLS = 0"), (b"GRID = 1e-6", b"GRID = 2"), (b"RANGE = 1\n", b"RANGE = 5\n")],
)
def test_simulator_with_out_of_range_constants_is_rejected(changed: tuple[bytes, bytes]) -> None:
    with pytest.raises(Invalid):
        parse_python_evaluator(SIMULATOR.replace(*changed), "exact")
    with pytest.raises(Invalid, match="need the engine exact"):
        parse_python_evaluator(SIMULATOR, "cpu")


def test_simulator_cost_is_the_work_of_its_model_calls() -> None:
    prepare_python(parse_architecture(SQUARE), SIMULATOR, b"", 16)
    with pytest.raises(Invalid, match="too much work"):
        prepare_python(parse_architecture(SQUARE), SIMULATOR.replace(b"1000", b"100000"), b"", 128)


@pytest.mark.parametrize(
    "line", [b"import scipy.integrate", b"from scipy import signal", b"from scipy.linalg import expm"]
)
def test_importing_solvers_requires_an_exact_engine(line: bytes) -> None:
    assert parse_python_evaluator(line + b"\n" + FUNCTION, EXACT).has_solvers
    with pytest.raises(Invalid, match="may not import"):
        parse_python_evaluator(line + b"\n" + FUNCTION)


def test_scipy_module_missing_from_the_sandbox_is_rejected() -> None:
    with pytest.raises(Invalid, match="may not import"):
        parse_python_evaluator(b"from scipy import io\n" + FUNCTION, EXACT)


@pytest.mark.parametrize(
    "lines",
    [
        b"from __future__ import annotations\nfrom dataclasses import dataclass",
        b"from numpy.polynomial import chebyshev",
        b"import scipy",
        b"from scipy import stats, fft\nfrom scipy.sparse.linalg import spsolve",
        b"if __name__ == '__main__':\n import torch",
        b"GRID = 64\nDATA = [1, 2]",
    ],
)
def test_only_an_extended_evaluator_may_have_ordinary_imports_and_names(lines: bytes) -> None:
    source = lines + b"\n" + FUNCTION
    assert parse_python_evaluator(source, EXACT, is_extended=True).has_solvers == (b"scipy" in lines)
    with pytest.raises(Invalid, match="bad_evaluator"):
        prepare_python(parse_architecture(SQUARE), source, b"", 16)


@pytest.mark.parametrize(
    ("lines", "remedy"),
    [
        (b"import random", "argument `rng`"),
        (b"from torch.nn import functional", "compute with NumPy"),
        (b"from scipy import io", "copy the code"),
        (b"if __name__ == '__main__': pass\nelse: import time", "clock"),
    ],
)
def test_refused_import_has_a_remedy(lines: bytes, remedy: str) -> None:
    with pytest.raises(Invalid, match=remedy):
        parse_python_evaluator(lines + b"\n" + FUNCTION, EXACT, is_extended=True)
