"""Fork server (zygote) for Python evaluators that import SciPy, which is slow to load and may not be installed.

`runner` starts it the same way as `zygote`. Modules that SciPy imports lazily must be loaded here too.
"""

import sys
from importlib import import_module

import numpy as np
from scipy import integrate, interpolate, linalg, optimize, signal, sparse, special, stats

from zarathustra.formats.python_imports import EXTENDED_IMPORTS, is_scipy
from zarathustra.scoring.owner_code import zygote


def main(descriptor: int, parent: int) -> None:
    warm_up()
    zygote.main(descriptor, parent)


def warm_up() -> None:
    """Import SciPy's allowed modules, and call the functions that load more files, which the sandbox would block."""
    for name in sorted(filter(is_scipy, EXTENDED_IMPORTS)):
        import_module(name)
    import_module("multiprocessing")  # functions with a `workers` argument import it even for one worker
    x = np.linspace(0.0, 1.0, 9)
    for method in ("RK45", "Radau", "BDF", "LSODA"):
        integrate.solve_ivp(lambda _, y: -y, (0.0, 1.0), [1.0], method=method)
    integrate.quad(np.cos, 0.0, 1.0)
    linalg.solve(linalg.expm(np.eye(2)), np.ones(2))
    linalg.logm(np.eye(2))
    for method in ("BFGS", "COBYLA", "COBYQA"):
        optimize.minimize(lambda y: (y**2).sum(), np.ones(1), method=method, tol=0.5)
    optimize.linprog([1.0], bounds=[(0.0, 1.0)])
    optimize.least_squares(lambda y: y, [1.0])
    optimize.root(lambda y: y, [1.0])
    interpolate.CubicSpline(x, x)(0.5)
    signal.sosfilt(signal.butter(2, 0.5, output="sos"), x)
    special.gamma(x + 1)
    sparse.csr_array(np.eye(2)).tobsr()
    for bits in (32, 64):  # each has its own table of direction numbers
        stats.qmc.Sobol(2, bits=bits)


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]))
