"""The engine: what computes scores, pinned to one code path on every x86-64 processor.

Libraries choose their kernels by processor, and kernels differ in the last bits. `pins.PINS`, the environment of
every worker, takes that choice from them. This module checks that it did.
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
    """Use one thread and torch's own kernels: oneDNN and NNPACK choose kernels by processor and generate code.

    Numbers too small for float64's full precision become zero: with them a matrix product takes 100 times as long, so
    a model could be built to exceed every price.
    """
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    torch.backends.mkldnn.set_flags(False)  # type: ignore[no-untyped-call]  # torch's
    torch.backends.nnpack.set_flags(False)  # type: ignore[no-untyped-call]  # torch's


def name_engine(probe: str) -> str:
    """Return what reports say of this process. Operators whose engines have one name compute the same bits.

    `probe` is a digest of what this process computed for known inputs. Raises Retry(SANDBOX_UNAVAILABLE) if a library
    does not follow its pin.
    """
    loose = find_loose_libraries() if platform.machine() == "x86_64" else []
    if loose:
        raise Retry(Reason.SANDBOX_UNAVAILABLE, "libraries choose their kernels by processor", libraries=loose)
    return f"torch {torch.__version__}, numpy {np.__version__}, {platform.machine()}, bits {probe}"


def has_gpu() -> bool:
    """Return whether this process has loaded a GPU's driver. Only `cuda_worker` does."""
    return bool(torch.cuda.is_initialized())  # type: ignore[no-untyped-call]  # torch's


def find_loose_libraries() -> list[str]:
    """Return the libraries that do not follow their pin in this process."""
    dispatch = np._core._multiarray_umath  # type: ignore[attr-defined]  # numpy has no public way to ask
    features = [dispatch.__cpu_features__[name] for name in dispatch.__cpu_dispatch__]
    return judge_libraries(torch.backends.cpu.get_cpu_capability(), features, _get_mkl_branch())


def judge_libraries(torch_kernels: str, numpy_features: Sequence[bool], mkl_branch: int | None) -> list[str]:
    """Return the libraries that do not follow their pin, from what they say: numpy, which features it uses."""
    followed = {
        "torch": torch_kernels == "DEFAULT",
        "numpy": not any(numpy_features),
        "MKL": mkl_branch in (None, MKL_COMPATIBLE),
    }
    return [name for name, is_followed in followed.items() if not is_followed]


def _get_mkl_branch() -> int | None:
    """Return the branch that MKL takes for reproducible results; None if torch was built without MKL."""
    library = ctypes.CDLL(str(Path(torch.__file__).parent / "lib" / "libtorch_cpu.so"))
    ask = getattr(library, "mkl_serv_cbwr_get", None)
    return None if ask is None else int(ask(1))
