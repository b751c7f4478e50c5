"""Expresses linear solvers, determinants and the matrix exponential by simpler operators, as `rewrites` does.

Each row of a matrix takes some 50 nodes, so this suits the small matrices of filters, mechanics and Gaussian heads.
"""

from typing import Final

import torch
from torch import Tensor

from zarathustra.converters.modules.ops import Table

SQUARINGS: Final = 16  # enough for norms of several thousand, at which float32 itself is imprecise


def _eliminate(matrix: Tensor) -> tuple[Tensor, Tensor]:
    """Return the inverse, and numbers whose product is the determinant. This is Gauss-Jordan with partial pivoting."""
    size = matrix.shape[-1]
    identity, numbers = torch.eye(size, dtype=matrix.dtype), torch.arange(size)
    rows, factors = torch.cat([matrix, identity.expand_as(matrix)], -1), []
    for step in range(size):
        is_pivot = (numbers == step + rows[..., step:, step].abs().argmax(-1, keepdim=True))[..., None]
        row = is_pivot.to(rows.dtype).mT @ rows
        rows = torch.where(is_pivot, rows[..., step, None, :], rows)
        factors.append(row[..., step] * (2 * is_pivot[..., step, :] - 1))
        row = row / row[..., step, None]
        rows = torch.where(numbers[:, None] == step, row, rows - rows[..., step, None] * row)
    return rows[..., size:], torch.cat(factors, -1)


def _solve(matrix: Tensor, b: Tensor, *, left: bool = True, **_: bool) -> Tensor:
    inverse: Tensor = torch.linalg.inv_ex(matrix)[0]  # which torch computes in advance if the matrix is constant
    columns = b[..., None] if b.ndim == 1 or b.shape == matrix.shape[:-1] else b
    return inverse @ columns if left else columns @ inverse


def _solve_triangular(
    matrix: Tensor, b: Tensor, *, upper: bool, left: bool = True, unitriangular: bool = False
) -> Tensor:
    triangle = matrix.triu(int(unitriangular)) if upper else matrix.tril(-unitriangular)
    inverse: Tensor = torch.linalg.inv_ex(triangle + unitriangular * torch.eye(matrix.shape[-1]))[0]
    return inverse @ b if left else b @ inverse


def _factor_cholesky(matrix: Tensor, *, upper: bool = False, **_: bool) -> tuple[Tensor, Tensor]:
    rest, columns = matrix.mT if upper else matrix, []
    for step in range(matrix.shape[-1]):
        columns.append(rest[..., step, None] / rest[..., step, step, None, None].sqrt())
        rest = rest - columns[-1] * columns[-1].mT
    lower = torch.cat(columns, -1).tril()
    return lower.mT if upper else lower, (~(lower[..., -1, -1] > 0)).int()


def _solve_cholesky(b: Tensor, factor: Tensor, upper: bool = False) -> Tensor:
    inverse: Tensor = torch.linalg.inv_ex((factor.mT if upper else factor).tril())[0]
    return inverse.mT @ (inverse @ b)


def _compute_log_determinant(matrix: Tensor) -> tuple[Tensor, Tensor]:
    factors = _eliminate(matrix)[1]
    return factors.sign().prod(-1), factors.abs().log().sum(-1)


def _exponentiate(matrix: Tensor) -> Tensor:
    """Return the matrix exponential, by scaling and squaring. Adding the identity last keeps small terms precise."""
    y = small = matrix * 2.0**-SQUARINGS
    for order in (4, 3, 2):
        y = small + small @ y / order
    for _ in range(SQUARINGS):
        y = 2 * y + y @ y
    return y + torch.eye(matrix.shape[-1])


MATRIX_REWRITES: Final = Table(
    linalg_matrix_exp=_exponentiate,
    cholesky_solve=_solve_cholesky,
    linalg_inv_ex=lambda matrix, **_: _eliminate(matrix)[0],
    linalg_solve_triangular=_solve_triangular,
    linalg_cholesky_ex=_factor_cholesky,
    _linalg_solve_ex=_solve,
    _linalg_det=lambda matrix: _eliminate(matrix)[1].nan_to_num().prod(-1),  # NaN follows a pivot of 0
    _linalg_slogdet=_compute_log_determinant,
)
