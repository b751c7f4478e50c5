"""Sandboxed worker for operators with a GPU. Runs `cuda` models, and runs `cpu` models the same way as `worker`.

`scorer` starts it as `python -m zarathustra.legacy.torch_engine.cuda_worker <socket fd> <parent pid>`, with
`worker_environment.CUDA_PINS` as its entire environment. The kernels, memory and descriptors that the GPU driver needs
are acquired before entering the sandbox. Those descriptors stay open, so the process can still control the driver.
"""

import sys

import torch

from zarathustra.formats.architecture import CUDA
from zarathustra.legacy.torch_engine import warmup
from zarathustra.legacy.torch_engine.engine import configure_torch, name_engine
from zarathustra.legacy.torch_engine.worker import ENGINE, LIMITS
from zarathustra.sandbox import isolation
from zarathustra.sandbox.worker import list_descriptors, serve_sandboxed
from zarathustra.scoring.dispatcher import Dispatcher

# GPU memory to reserve: the largest model and its noisy copy in float64, plus activations.
LARGE_BLOCK_BYTES = 4 * 1024**3
SMALL_BLOCKS, SMALL_BLOCK_BYTES = 512, 1024**2  # torch has a separate pool for blocks of up to 1 MiB


def main(descriptor: int, parent: int) -> None:
    """Warm up and sandbox this process, then serve scoring jobs on the socket `descriptor` until it closes.

    Raises RuntimeError if there is no GPU.
    """
    isolation.die_with(parent)
    configure_torch()
    engine = name_engine(warmup.run_every_op())
    before = list_descriptors()
    configure_gpu()
    engine += f", {torch.cuda.get_device_name()}, bits {warmup.run_every_op(CUDA)}"
    reserve_memory()
    dispatcher = Dispatcher(ENGINE)
    serve_sandboxed(
        descriptor,
        parent,
        dispatcher.answer,
        answer_with_pipes=dispatcher.answer_with_pipes,
        greeting={"engine": engine},
        limits=isolation.Limits(LIMITS.memory_bytes, devices=frozenset(list_descriptors() - before)),
    )


def configure_gpu() -> None:
    """Initialize CUDA for deterministic results. Disables cuDNN, which picks and loads kernels by tensor shape."""
    torch.cuda.init()  # type: ignore[no-untyped-call]  # torch's
    torch.backends.cudnn.enabled = False
    torch.set_deterministic_debug_mode("error")


def reserve_memory() -> None:
    """Preallocate GPU memory. PyTorch's caching allocator keeps it after it is freed, and reuses it for models."""
    blocks = [torch.empty(LARGE_BLOCK_BYTES, dtype=torch.uint8, device=CUDA)]
    blocks += [torch.empty(SMALL_BLOCK_BYTES, dtype=torch.uint8, device=CUDA) for _ in range(SMALL_BLOCKS)]


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]))
