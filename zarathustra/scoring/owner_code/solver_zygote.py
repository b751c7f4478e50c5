"""Fork server (zygote) for Python evaluators that import SciPy, which is slow to load and may not be installed.

`runner` starts it the same way as `zygote`. Modules that SciPy imports lazily must be loaded here too.
"""

import sys

import numpy as np
from scipy import integrate, interpolate, linalg, optimize, signal, special

from zarathustra.scoring.owner_code import zygote


def main(descriptor: int, parent: int) -> None:
    warm_up()
    zygote.main(descriptor, parent)


def warm_up() -> None:
    """Exercise each module in `python_evaluator.SOLVERS` to trigger lazy imports, which the sandbox would block."""
    x = np.linspace(0.0, 1.0, 9)
    for method in ("RK45", "Radau", "BDF", "LSODA"):
        integrate.solve_ivp(lambda _, y: -y, (0.0, 1.0), [1.0], method=method)
    integrate.quad(np.cos, 0.0, 1.0)
    linalg.solve(linalg.expm(np.eye(2)), np.ones(2))
    optimize.minimize(lambda y: (y**2).sum(), np.ones(2))
    optimize.linprog([1.0], bounds=[(0.0, 1.0)])
    optimize.least_squares(lambda y: y, [1.0])
    optimize.root(lambda y: y, [1.0])
    interpolate.CubicSpline(x, x)(0.5)
    signal.sosfilt(signal.butter(2, 0.5, output="sos"), x)
    special.gamma(x + 1)


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]))
