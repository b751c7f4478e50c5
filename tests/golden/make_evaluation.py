"""Write `evaluation.json`: the exact integers that every operator must compute for known models and seeds.

    python -m tests.golden.make_evaluation

If the JSON file changes, official scores change and operators on different versions disagree. Regenerate it only on
purpose.

    cases   artefacts (JSON text, weights as hex) and seed → one integer per round
    task    champion and challenger of the `square` example → result, scores, report
"""

import json
from pathlib import Path
from typing import Any

from safetensors.numpy import save

from tests.kit.scoring.adapters import adapter_job
from tests.kit.scoring.artefacts import (
    SEED,
    SQUARE,
    TWO_OUTPUTS,
    build_squares,
    data_evaluator,
    evaluator,
    square_parameters,
    two_output_evaluator,
    two_output_parameters,
)
from tests.kit.scoring.engines import score_job
from tests.kit.scoring.languages import language_job
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import ModelRun, compute_gain
from zarathustra.core.types import Micro, Ppm, TaskId
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.report import conclude
from zarathustra.legacy.torch_engine.engine import configure_torch
from zarathustra.legacy.torch_engine.warmup import build_every_op, build_every_op_evaluator, build_tensors
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.wire.evaluator import EvaluateResult

GOLDEN_FILE = Path(__file__).parent / "evaluation.json"
TASK_ID, INPUT_HASH, K, ALPHA_PPM = TaskId(b"\x11" * 32), b"\x22" * 32, 3, Ppm(10_000)


DATA = build_squares(300)
DATA_EVALUATOR = data_evaluator(
    DATA, rows=300, augment=[{"change": "noise", "std": 0.1}, {"change": "mix", "share": 0.2}]
)


def main() -> None:
    configure_torch()
    GOLDEN_FILE.write_text(json.dumps(build(), indent=1, sort_keys=True) + "\n")


def build() -> dict[str, Any]:
    every_op = build_every_op()
    every_parameters = save(build_tensors(parse_architecture(every_op)))
    cases = [
        build_case("square", ScoringJob(SQUARE, evaluator(samples=1024), square_parameters(), 16, SEED)),
        build_case(
            "shifted_square", ScoringJob(SQUARE, evaluator(samples=1024), square_parameters(noise=0.5), 16, SEED)
        ),
        build_case("data_set", ScoringJob(SQUARE, DATA_EVALUATOR, square_parameters(), 16, SEED, DATA)),
        build_case("adapter", adapter_job(0.5)),
        build_case("two_outputs", ScoringJob(TWO_OUTPUTS, two_output_evaluator(), two_output_parameters(), 16, SEED)),
        build_case("every_op", ScoringJob(every_op, build_every_op_evaluator(), every_parameters, 16, SEED)),
        build_case("language", language_job()),
    ]
    return {"cases": cases, "task": build_task(cases[1]["scores"], cases[0]["scores"])}


def build_case(name: str, job: ScoringJob) -> dict[str, Any]:
    return {
        "name": name,
        "architecture": job.architecture.decode(),
        "evaluator": job.evaluator.decode(),
        "parameters": job.parameters.hex(),
        "data": job.data.hex(),
        "base": job.base.hex(),
        "rounds": job.rounds,
        "seed": job.seed.hex(),
        "scores": [*score_job(job).scores],
    }


def build_task(champion: list[int], challenger: list[int]) -> dict[str, Any]:
    runs = [ModelRun(tuple(map(Micro, scores)), None) for scores in (champion, challenger)]
    gain = compute_gain(runs[0], runs[1], k=K, alpha_ppm=ALPHA_PPM)
    result = EvaluateResult(Code.VALID, None, runs[0].scores, runs[1].scores, gain, engine="e")
    conclusion = conclude(result, task_id=TASK_ID, input_hash=INPUT_HASH)
    scores = conclusion.scores
    return {
        "champion_score": scores.champion_score,
        "challenger_score": scores.challenger_score,
        "gain_lower_bound": scores.gain_lower_bound,
        "report": conclusion.report.decode(),
    }


if __name__ == "__main__":
    main()
