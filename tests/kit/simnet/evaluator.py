"""The simnet's in-process NumPy evaluator, for models made of Linear, ReLU and Add.

Parsing, sampling, targets, metrics and fault attribution use the production code. Only the forward pass is implemented
here, so that simnet tests need neither torch nor the sandbox. Scores are rounded as in production, but need not equal
torch's. The unit, golden and sandbox tiers test the real evaluator.
"""

from functools import lru_cache
from typing import Any

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.promotion import ModelRun
from zarathustra.core.sub_seeds import sub_seed
from zarathustra.formats.architecture import Architecture, Node, parse_architecture
from zarathustra.formats.parameters import Tensors, parse_model
from zarathustra.formats.python_evaluator import is_python, prepare_python
from zarathustra.formats.work import prepare_evaluator
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.evaluation import evaluate as attribute_faults
from zarathustra.scoring.holdout import score_blocks
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.scoring.metrics import Round, join_rounds, score_rounds
from zarathustra.scoring.owner_code.program import run as run_owner_code
from zarathustra.scoring.owner_code.runner import build_round_job
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult

ENGINE = "simnet"  # the same for all operators, so that their reports are identical

Columns = NDArray[np.float64]


async def evaluate(request: EvaluateRequest) -> EvaluateResult:
    """Evaluate a request as the evaluator service does. The result is deterministic."""
    return await attribute_faults(_score, request, ENGINE)


async def _score(job: ScoringJob) -> ModelRun:
    return _score_once(job)


@lru_cache(maxsize=1024)  # all operators score the same jobs
def _score_once(job: ScoringJob) -> ModelRun:
    architecture = parse_architecture(job.architecture)
    if is_python(job.evaluator):
        return _run_python(architecture, job)
    evaluator = prepare_evaluator(architecture, job.evaluator, job.data, job.rounds)
    tensors = parse_model(architecture, job.base, job.parameters)
    if evaluator.holdout is not None:  # entrants claim the exact bound, so use production arithmetic
        return score_blocks(architecture, build_graph(architecture, tensors), evaluator)
    results: list[Round] = []
    for number in range(job.rounds):
        samples = evaluator.draw(architecture.inputs, sub_seed(job.seed, number))
        output = _run(architecture, tensors, samples)
        results += score_rounds(evaluator.goals, {"": output}, evaluator.compute_targets(samples))
    return join_rounds(results, evaluator.samples)


def _run_python(architecture: Architecture, job: ScoringJob) -> ModelRun:
    """Run the owner's Python evaluator in this process, without the sandbox."""
    declared = prepare_python(architecture, job.evaluator, job.data, job.rounds)
    tensors = parse_model(architecture, job.base, job.parameters)
    name = architecture.inputs[0].id

    def model(x: Columns) -> Columns:
        output = _run(architecture, tensors, {name: x.reshape(len(x), -1)})
        return output.reshape(len(x), *architecture.returns[0].shape) if architecture.returns else output

    rounds = [run_owner_code(build_round_job(job, declared, number), model) for number in range(job.rounds)]
    return join_rounds(rounds, declared.samples)


def _run(architecture: Architecture, tensors: Tensors, samples: dict[str, NDArray[Any]]) -> Columns:
    values: dict[str, Columns] = {name: drawn.astype(np.float64) for name, drawn in samples.items()}
    for node in architecture.nodes:
        values[node.id] = _apply(node, tensors, *(values[source] for source in node.sources))
    (name,) = architecture.outputs
    return values[name].reshape(values[name].shape[0], -1)


def _apply(node: Node, tensors: Tensors, value: Columns, *others: Columns) -> Columns:
    if node.op == "Add":
        return sum(others, value)
    if node.op == "ReLU":
        return np.maximum(value, 0.0)
    if node.op == "Linear":
        # Accumulate one feature at a time, because the summation order of BLAS depends on the machine.
        weight = tensors[f"{node.id}.weight"].astype(np.float64)
        bias = tensors.get(f"{node.id}.bias", np.zeros(len(weight), np.float32))
        result = np.tile(bias.astype(np.float64), (value.shape[0], 1))
        for feature in range(weight.shape[1]):
            result += value[:, feature : feature + 1] * weight[:, feature]
        return result
    raise NotImplementedError(f"the simnet's evaluator knows no {node.op}")
