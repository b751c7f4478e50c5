"""Expresses complex arithmetic and Fourier transforms by real operators, in the manner of `rewrites`."""

from collections.abc import Sequence
from functools import partial, reduce
from typing import Any, Final

import torch
from torch import Tensor

from zarathustra.converters.modules.ops import Function, Table
from zarathustra.converters.modules.rewrites import REWRITES

aten = torch.ops.aten


def _split(z: Any) -> tuple[Any, Any]:
    """Return the real and imaginary part of a tensor or a number."""
    return (z, torch.zeros_like(z)) if isinstance(z, Tensor) and not z.is_complex() else (z.real, z.imag)


def _join(real: Tensor, imaginary: Tensor) -> Tensor:
    return torch.complex(real.double(), imaginary.double())


def _apply_to_parts(function: Function, z: Tensor, *settings: Any, **_: object) -> Tensor:
    return _join(*(function(part, *settings) for part in _split(z)))


def _combine_parts(function: Function, a: Any, b: Any, alpha: complex = 1) -> Tensor:
    return _join(*map(function, _split(a), _split(b if alpha == 1 else b * alpha)))


def _multiply(times: Function, left: Any, right: Any) -> Tensor:
    (a, b), (c, d) = _split(left), _split(right)
    if not torch.as_tensor(right).is_complex():
        return _join(times(a, c), times(b, c))
    if not torch.as_tensor(left).is_complex():
        return _join(times(a, c), times(a, d))
    return _join(times(a, c) - times(b, d), times(a, d) + times(b, c))


def _raise_to_power(z: Any, exponent: Any) -> Any:
    if isinstance(exponent, int) and exponent > 0:
        return reduce(torch.mul, [z] * exponent)
    return (torch.as_tensor(z, dtype=torch.complex128).log() * exponent).exp()


def _cast(z: Tensor, *, dtype: torch.dtype | None = None, **_: object) -> Tensor | None:
    if dtype is None or dtype.is_complex:
        return _join(*_split(z))
    return z.real if dtype.is_floating_point else None


def _transform(function: Function, x: Tensor, axes: Sequence[int], *settings: Any) -> Tensor:
    """Apply a Fourier transform along each axis, as a product with the transform of the unit vectors."""
    for axis in axes:
        rows = torch.view_as_real(x.movedim(axis, -1)).flatten(-2) if x.is_complex() else x.movedim(axis, -1)
        units = torch.eye(rows.shape[-1], dtype=torch.float64)
        matrix = function(_pair(units) if x.is_complex() else units, [1], *settings)
        y = rows @ (torch.view_as_real(matrix).flatten(-2) if matrix.is_complex() else matrix).to(rows.dtype)
        x = (_pair(y) if matrix.is_complex() else y).movedim(-1, axis)
    return x


def _pair(x: Tensor) -> Tensor:
    return torch.complex(x[..., ::2], x[..., 1::2])


def _transform_from_real(x: Tensor, axes: Sequence[int], norm: int, is_onesided: bool) -> Tensor:
    return _transform(aten._fft_c2c, _transform(aten._fft_r2c, x, axes[-1:], norm, is_onesided), axes[:-1], norm, True)


def _transform_to_real(z: Tensor, axes: Sequence[int], norm: int, size: int) -> Tensor:
    return _transform(aten._fft_c2r, _transform(aten._fft_c2c, z, axes[:-1], norm, False), axes[-1:], norm, size)


COMPLEX_REWRITES: Final = Table(
    {name: partial(_apply_to_parts, getattr(aten, name)) for name in ("neg", "sum", "mean", "cumsum")},
    add=partial(_combine_parts, torch.add),
    sub=partial(_combine_parts, torch.sub),
    where=lambda condition, a, b: _combine_parts(partial(torch.where, condition), a, b),
    mul=partial(_multiply, torch.mul),
    mm=partial(_multiply, torch.mm),
    bmm=partial(_multiply, torch.bmm),
    **{name: REWRITES[name] for name in ("mv", "addmm", "linalg_matrix_exp")},
    div=lambda a, b: a * (1 / b),
    reciprocal=lambda z: _join(z.real, -z.imag) / (z.real**2 + z.imag**2),
    pow=_raise_to_power,
    sqrt=lambda z: torch.polar(z.abs().sqrt(), z.angle() / 2),
    exp=lambda z: torch.polar(z.real.exp(), z.imag),
    log=lambda z: _join(z.abs().log(), z.angle()),
    cosh=REWRITES["cosh"],
    sinh=lambda z: _join(z.real.sinh() * z.imag.cos(), z.real.cosh() * z.imag.sin()),
    tanh=lambda z: _join(z.real.tanh(), z.imag.tan()) / (1 + 1j * z.real.tanh() * z.imag.tan()),
    cos=lambda z: (1j * z).cosh(),
    sin=lambda z: -1j * (1j * z).sinh(),
    abs=lambda z: torch.hypot(z.real, z.imag),
    sgn=lambda z: z / (z.abs() + (z.abs() == 0)),
    angle=lambda z: torch.atan2(z.imag, z.real),
    polar=lambda radius, angle: _join(radius * angle.cos(), radius * angle.sin()),
    _conj_physical=lambda z: _join(z.real, -z.imag),
    _to_copy=_cast,
    _fft_r2c=_transform_from_real,
    _fft_c2r=_transform_to_real,
    _fft_c2c=partial(_transform, aten._fft_c2c),
)
