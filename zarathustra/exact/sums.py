"""Sums in a fixed order. The order of NumPy's own `sum` depends on the instruction set."""

import numpy as np
from numpy.typing import NDArray


def sum_columns(columns: NDArray[np.float64]) -> NDArray[np.float64]:
    """Sum each row's columns from left to right."""
    total = columns[:, :1].copy()
    for index in range(1, columns.shape[1]):
        total += columns[:, index : index + 1]
    return total


def sum_in_order(values: NDArray[np.float64]) -> float:
    """Sum a vector from its first element to its last."""
    return float(np.cumsum(values)[-1])
