"""Scores jobs in this process, as their engine's worker would in the sandbox."""

from zarathustra.core.promotion import ModelRun
from zarathustra.formats.architecture import parse_architecture
from zarathustra.legacy.torch_engine import worker as pinned_worker
from zarathustra.scoring import worker
from zarathustra.scoring.dispatcher import Dispatcher
from zarathustra.scoring.jobs import ScoringJob

PINNED_DESK, EXACT_DESK = Dispatcher(pinned_worker.ENGINE), Dispatcher(worker.ENGINE)


def score_job(job: ScoringJob) -> ModelRun:
    """Score a job with its architecture's engine. Raises Invalid if the model cannot be scored."""
    is_bit_exact = parse_architecture(job.architecture).is_bit_exact
    return (EXACT_DESK if is_bit_exact else PINNED_DESK).score(job)
