"""Run ONNX's official node tests: each model must be converted correctly or rejected."""

import pkgutil
import random
import re
import warnings
from collections import defaultdict
from collections.abc import Iterator, Sequence
from importlib import import_module

import numpy as np
import onnx
import pytest
from onnx import numpy_helper
from onnx.backend.test.case import node as standard
from onnx.backend.test.case.test_case import TestCase as Case

from tests.kit.onnx_models import build_project, compute, list_inputs
from zarathustra.converters.graph.builder import Array
from zarathustra.converters.onnx import convert_onnx
from zarathustra.core.errors import Invalid

SAMPLED_OPS, SAMPLED_CASES = 40, 120
SLOW_TO_GENERATE = {"attention", "averagepool", "lppool", "maxpool"}


def list_cases(*, is_sample: bool) -> list[Case]:
    """Return the tests of all ops, or of a seeded sample. Importing an op's module generates its tests."""
    with warnings.catch_warnings(action="ignore"):
        if not is_sample:
            return standard.collect_testcases(None)
        names = sorted({module.name for module in pkgutil.iter_modules(standard.__path__)} - SLOW_TO_GENERATE)
        for name in random.Random(0).sample(names, SAMPLED_OPS):
            import_module(f"{standard.__name__}.{name}")
    return random.Random(0).sample(standard._NodeTestCases, SAMPLED_CASES)


def judge(case: Case) -> set[str]:
    """Convert a case three ways and return the verdicts.

    The model's inputs are in turn all of the case's inputs, its float inputs, and its first input. The rest become
    constants.
    """
    given, wanted = (
        [numpy_helper.to_array(one) if isinstance(one, onnx.TensorProto) else one for one in tensors]
        for tensors in case.data_sets[0]
    )
    if not all(isinstance(one, np.ndarray | np.generic) for one in (*given, *wanted)):
        return {"refused"}  # sequences and optionals
    given = list(map(np.asarray, given))
    numeric = tuple(number for number, one in enumerate(given) if one.size and is_held_by_float32(one))
    choices = {numeric, tuple(n for n in numeric if given[n].dtype.kind == "f"), numeric[:1]} - {()}
    verdicts = [set(judge_outputs(case, given, wanted, variables)) for variables in choices]
    return {"right" if {"right"} in verdicts else "refused"}.union(
        *(found - {"right", "refused"} for found in verdicts)
    )


def is_held_by_float32(tensor: Array) -> bool:
    return tensor.dtype.kind == "f" or (tensor.dtype.kind in "iub" and np.abs(tensor.astype(float)).max() <= 2**24)


def judge_outputs(
    case: Case, given: Sequence[Array], wanted: Sequence[Array], variables: Sequence[int]
) -> Iterator[str]:
    model = onnx.load_from_string(case.model.SerializeToString())
    for number, (declared, tensor) in enumerate(zip(model.graph.input, given, strict=False)):
        if number not in variables:
            model.graph.initializer.append(numpy_helper.from_array(tensor, declared.name))
    batches = [given[number][None] for number in variables]
    inputs = list_inputs(*batches)
    for output, expected in zip(case.model.graph.output, wanted, strict=True):
        del model.graph.output[:]
        model.graph.output.append(output)
        try:
            conversion = convert_onnx(model, build_project(inputs))
            found = compute(conversion.outputs[0], inputs, batches)[0]
        except Invalid as error:
            yield f"crashed: {error}" if re.search("malformed|damaged", error.message) else "refused"
            continue
        yield "right" if is_close(found, np.atleast_1d(np.squeeze(expected)), case) else "wrong"


def is_close(found: Array, expected: Array, case: Case) -> bool:
    """Compare outputs within the case's tolerance, widened by the rounding error of its largest output."""
    numbers = expected.astype(np.float64)
    rounding = {"float16": 1e-3, "bfloat16": 1e-2}.get(expected.dtype.name, 1e-6)
    margin = case.atol + rounding * min(100, np.abs(numbers[np.isfinite(numbers)]).max(initial=0))
    return found.shape == numbers.shape and np.allclose(found, numbers, case.rtol, margin, equal_nan=True)


# The cases, and so the sample, differ between versions of onnx.
@pytest.mark.parametrize(("is_sample", "min_right"), [(True, 45), pytest.param(False, 1_090, marks=pytest.mark.slow)])
def test_standard_onnx_node_tests_pass_or_are_rejected(is_sample: bool, min_right: int) -> None:
    names = defaultdict(list)
    for case in list_cases(is_sample=is_sample):
        for verdict in judge(case):
            names[verdict].append(case.name)

    right, refused = names.pop("right"), names.pop("refused")
    print(f"onnx {onnx.__version__}: {len(right)} right, {len(refused)} refused")  # noqa: T201  # for docs/figures.md
    assert not names
    assert len(right) >= min_right
