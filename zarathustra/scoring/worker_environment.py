"""The complete environment variables of sandboxed processes.

The exact engines give the same results on any code path and use `PLAIN`. The `cpu` and `cuda` engines and Python
evaluators use `PINS`, which forces one code path on every x86-64 CPU. `legacy.torch_engine` and the zygote check that
the libraries obey.
"""

from collections.abc import Mapping

from numpy._core._multiarray_umath import __cpu_dispatch__  # type: ignore[import-not-found]

# Keep up to 64 MiB of freed memory for reuse by the next batch.
MALLOC = "glibc.malloc.trim_threshold=67108864:glibc.malloc.mmap_threshold=33554432"

# The order of a sum must not depend on cores, and Landlock does not restrict a library's threads.
ONE_THREAD: Mapping[str, str] = {"OMP_NUM_THREADS": "1", "OPENBLAS_NUM_THREADS": "1", "MKL_NUM_THREADS": "1"}

PLAIN: Mapping[str, str] = {"GLIBC_TUNABLES": MALLOC, **ONE_THREAD}

LARGE_MODELS: Mapping[str, str] = {"LARGE_MODELS": "1"}  # raises the worker's memory limit
BASES = "BASES"  # the variable whose JSON object has the folders of the bases that a worker maps, as its keys

PINS: Mapping[str, str] = {
    "MKL_CBWR": "COMPATIBLE",  # matrix products; MKL's only branch that works for every CPU vendor
    "ATEN_CPU_CAPABILITY": "default",  # torch's own loops
    # exp, log and tanh in targets and losses. The names depend on numpy's version and on the CPU architecture.
    "NPY_DISABLE_CPU_FEATURES": ",".join(__cpu_dispatch__),
    "GLIBC_TUNABLES": f"glibc.cpu.hwcaps=-AVX2,-FMA,-FMA4,-AVX512F:{MALLOC}",  # libm's functions in torch's loops
    **ONE_THREAD,
}

CUDA_PINS: Mapping[str, str] = {
    **PINS,
    "CUBLAS_WORKSPACE_CONFIG": ":4096:8",  # otherwise cuBLAS's summation order depends on what else is running
    "NVIDIA_TF32_OVERRIDE": "0",
    "CUDA_MODULE_LOADING": "EAGER",  # the sandbox blocks lazy loading
    "CUDA_CACHE_DISABLE": "1",  # it would be written to disk
}
