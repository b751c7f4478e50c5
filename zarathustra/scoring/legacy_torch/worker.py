"""The jailed worker of the engine `cpu`: it computes with torch, on one code path, and each round twice for the guard.

`scorer` starts it as `python -m zarathustra.scoring.legacy_torch.worker <socket fd> <parent pid>`. Its environment is
`pins.PINS` and nothing else. The worker imports torch and runs every op once before `sandbox.worker` jails it: nothing
can be loaded inside the jail.
"""

import sys

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import CUDA, EXACT, Architecture
from zarathustra.sandbox import isolation
from zarathustra.sandbox.worker import serve_jailed
from zarathustra.scoring.dispatcher import Dispatcher, Engine, find_reason
from zarathustra.scoring.legacy_torch import warmup
from zarathustra.scoring.legacy_torch.engine import configure_torch, has_gpu, name_engine
from zarathustra.scoring.legacy_torch.rounds import load_model, score_model
from zarathustra.scoring.model import validate_count

# Beyond what is loaded: a file with 50 million parameters, its tensors and the guard's in float64, and activations.
LIMITS = isolation.Limits(memory_bytes=1536 * 1024 * 1024)


def main(descriptor: int, parent: int) -> None:
    """Prepare and jail this process, then score the jobs from the socket `descriptor` until it closes."""
    isolation.die_with(parent)
    configure_torch()
    engine = name_engine(warmup.run_every_op())
    serve_jailed(
        descriptor,
        parent,
        Dispatcher(ENGINE).answer,
        greeting={"engine": engine},
        limits=LIMITS,
    )


def validate_engine(architecture: Architecture) -> Architecture:
    """Return the architecture. Raises Invalid unless this worker computes it, as the closed form says."""
    if architecture.is_exact:
        raise Invalid(Reason.BAD_ARGUMENT, "another engine computes this architecture", engine=EXACT)
    if architecture.engine == CUDA and not has_gpu():
        raise Invalid(Reason.NO_GPU, "this worker has no GPU")
    return validate_count(architecture)


def explain(error: Exception) -> Reason:
    """As `find_reason`. torch raises RuntimeError for all else, its lack of memory included."""
    if not isinstance(error, RuntimeError):
        return find_reason(error)
    if has_gpu():
        raise error  # possibly the GPU's fault, not the model's: the parent starts another worker
    return Reason.MEMORY if "allocate" in str(error) else Reason.CRASH


ENGINE = Engine(validate_engine, score_model, load_model, explain)

if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]))
