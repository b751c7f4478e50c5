"""Sandboxed worker for the legacy `cpu` engine. Scores with PyTorch, and repeats each round with noise.

`scorer` starts it as `python -m zarathustra.legacy.torch_engine.worker <socket fd> <parent pid>`, with
`worker_environment.PINS` as its entire environment. The worker imports torch and runs every op once before entering the
sandbox, where nothing more can be loaded.
"""

import sys

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import EXACT, Architecture
from zarathustra.legacy.torch_engine import warmup
from zarathustra.legacy.torch_engine.engine import configure_torch, has_gpu, name_engine
from zarathustra.legacy.torch_engine.rounds import load_model, score_model
from zarathustra.sandbox import isolation
from zarathustra.sandbox.worker import serve_sandboxed
from zarathustra.scoring.dispatcher import Dispatcher, Engine, find_reason
from zarathustra.scoring.model import validate_count

# Memory beyond startup: a file of 50 million weights, float64 tensors of the model and its noisy copy, and activations.
LIMITS = isolation.Limits(memory_bytes=1536 * 1024 * 1024)


def main(descriptor: int, parent: int) -> None:
    """Warm up and sandbox this process, then serve scoring jobs on the socket `descriptor` until it closes."""
    isolation.die_with(parent)
    configure_torch()
    engine = name_engine(warmup.run_every_op())
    dispatcher = Dispatcher(ENGINE)
    serve_sandboxed(
        descriptor,
        parent,
        dispatcher.answer,
        answer_with_pipes=dispatcher.answer_with_pipes,
        greeting={"engine": engine},
        limits=LIMITS,
    )


def validate_engine(architecture: Architecture) -> Architecture:
    """Return the architecture. Raises Invalid if this worker cannot run it or PyTorch builds unexpected tensors."""
    if architecture.is_bit_exact:
        raise Invalid(Reason.BAD_ARGUMENT, "another engine computes this architecture", engine=EXACT)
    if architecture.engine_spec.needs_gpu and not has_gpu():
        raise Invalid(Reason.NO_GPU, "this worker has no GPU")
    return validate_count(architecture)


def explain(error: Exception) -> Reason:
    """Map an exception from scoring to a reason code, including PyTorch's RuntimeError for lack of memory.

    Re-raises unexpected exceptions, and any RuntimeError on a GPU.
    """
    if not isinstance(error, RuntimeError):
        return find_reason(error)
    if has_gpu():
        raise error  # possibly the GPU's fault, not the model's: the parent starts another worker
    return Reason.MEMORY if "allocate" in str(error) else Reason.CRASH


ENGINE = Engine(validate_engine, score_model, load_model, explain)

if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]))
