"""The jailed worker of an operator with a GPU. It computes the models of both engines, those of `cpu` as `worker` does.

`scorer` starts it as `python -m zarathustra.scoring.legacy_torch.cuda_worker <socket fd> <parent pid>`.
Its environment is `pins.CUDA_PINS` and nothing else. All that the GPU's driver needs is opened before the jail closes:
kernels, memory and descriptors. The jail leaves these descriptors open, and the process can control the driver through
them.
"""

import sys

import torch

from zarathustra.formats.architecture import CUDA
from zarathustra.sandbox import isolation
from zarathustra.sandbox.worker import list_descriptors, serve_jailed
from zarathustra.scoring.dispatcher import Dispatcher
from zarathustra.scoring.legacy_torch import warmup
from zarathustra.scoring.legacy_torch.engine import configure_torch, name_engine
from zarathustra.scoring.legacy_torch.worker import ENGINE, LIMITS

# Reserved on the GPU: the largest model and its guard in float64, and activations.
LARGE_BLOCK_BYTES = 4 * 1024**3
SMALL_BLOCKS, SMALL_BLOCK_BYTES = 512, 1024**2  # torch keeps blocks of up to 1 MiB apart


def main(descriptor: int, parent: int) -> None:
    """Prepare and jail this process, then score the jobs from the socket `descriptor` until it closes.

    Raises RuntimeError if there is no GPU.
    """
    isolation.die_with(parent)
    configure_torch()
    engine = name_engine(warmup.run_every_op())
    before = list_descriptors()
    configure_gpu()
    engine += f", {torch.cuda.get_device_name()}, bits {warmup.run_every_op(CUDA)}"
    reserve_memory()
    serve_jailed(
        descriptor,
        parent,
        Dispatcher(ENGINE).answer,
        greeting={"engine": engine},
        limits=isolation.Limits(LIMITS.memory_bytes, devices=frozenset(list_descriptors() - before)),
    )


def configure_gpu() -> None:
    """Load the driver, and use only what computes the same bits each time. cuDNN chooses and loads kernels by shape."""
    torch.cuda.init()  # type: ignore[no-untyped-call]  # torch's
    torch.backends.cudnn.enabled = False
    torch.set_deterministic_debug_mode("error")


def reserve_memory() -> None:
    """Make torch ask the driver for memory. It keeps what is freed here, and takes from it what models need."""
    blocks = [torch.empty(LARGE_BLOCK_BYTES, dtype=torch.uint8, device=CUDA)]
    blocks += [torch.empty(SMALL_BLOCK_BYTES, dtype=torch.uint8, device=CUDA) for _ in range(SMALL_BLOCKS)]


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]))
