"""Configures PyTorch to use the same code path on every x86-64 CPU, and verifies that it does.

Numerical libraries pick kernels by CPU, and those kernels differ in the last bits. The workers' environment,
`worker_environment.PINS`, fixes the choice. This module checks that each library obeyed.
"""

import ctypes
import platform
from collections.abc import Sequence
from pathlib import Path

import numpy as np
import torch

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason

MKL_COMPATIBLE = 3


def configure_torch() -> None:
    """Use one thread and PyTorch's own kernels, because oneDNN and NNPACK pick kernels by CPU and generate code.

    Also flushes subnormal numbers to zero. They slow a matrix product down 100-fold, so an attacker could build a model
    that far exceeds its cost estimate.
    """
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    torch.backends.mkldnn.set_flags(False)  # type: ignore[no-untyped-call]  # torch's
    torch.backends.nnpack.set_flags(False)  # type: ignore[no-untyped-call]  # torch's


def name_engine(probe: str) -> str:
    """Return the engine name for reports. Operators with the same engine name compute bit-identical results.

    `probe` is a digest of this process's results on known inputs. Raises Retry(SANDBOX_UNAVAILABLE) if a library still
    picks CPU-specific kernels.
    """
    loose = find_unpinned_libraries() if platform.machine() == "x86_64" else []
    if loose:
        raise Retry(Reason.SANDBOX_UNAVAILABLE, "libraries choose their kernels by processor", libraries=loose)
    return f"torch {torch.__version__}, numpy {np.__version__}, {platform.machine()}, bits {probe}"


def has_gpu() -> bool:
    """Return whether this process has initialized CUDA. Only `cuda_worker` does."""
    return bool(torch.cuda.is_initialized())  # type: ignore[no-untyped-call]  # torch's


def find_unpinned_libraries() -> list[str]:
    """Return the libraries that still pick CPU-specific kernels in this process."""
    dispatch = np._core._multiarray_umath  # type: ignore[attr-defined]  # numpy has no public way to ask
    features = [dispatch.__cpu_features__[name] for name in dispatch.__cpu_dispatch__]
    return list_cpu_specific_libraries(torch.backends.cpu.get_cpu_capability(), features, _get_mkl_branch())


def list_cpu_specific_libraries(
    torch_kernels: str, numpy_features: Sequence[bool], mkl_branch: int | None
) -> list[str]:
    """Return the libraries that pick CPU-specific kernels, given the settings that torch, NumPy and MKL report."""
    followed = {
        "torch": torch_kernels == "DEFAULT",
        "numpy": not any(numpy_features),
        "MKL": mkl_branch in (None, MKL_COMPATIBLE),
    }
    return [name for name, is_followed in followed.items() if not is_followed]


def _get_mkl_branch() -> int | None:
    """Return MKL's reproducibility (CBWR) branch, or None if PyTorch was built without MKL."""
    library = ctypes.CDLL(str(Path(torch.__file__).parent / "lib" / "libtorch_cpu.so"))
    ask = getattr(library, "mkl_serv_cbwr_get", None)
    return None if ask is None else int(ask(1))
