"""Each torch idiom converts to a graph with torch's outputs and gradients."""

import pytest
import torch
from torch import fft
from torch.nn import functional as F  # noqa: N812

from tests.kit.research_modules import Net, weight
from zarathustra import to_torch
from zarathustra.converters.modules import convert_module

INDEX = torch.tensor([2, 0, 2, 1])
ANY_INPUT = """abs neg sin cos sinh cosh atan asinh exp2 expm1 erf erfc sinc lgamma sign sgn floor ceil round trunc frac
square deg2rad nan_to_num isfinite signbit logical_not tril triu diff fliplr diag_embed"""
UNIT_INPUT = "tan asin acos atanh log2 log10 log1p rsqrt logit reciprocal"
ACTIVATIONS = """relu6 elu selu celu leaky_relu gelu mish softplus softsign softshrink hardshrink tanhshrink
hardtanh hardsigmoid hardswish logsigmoid glu normalize"""
REDUCTIONS = (
    "sum nansum mean prod var std amax amin argmax argmin argsort logsumexp cumsum cumprod softmax count_nonzero"
)
WITH_INDICES = "max min median sort var_mean std_mean"
BINARY = (
    "maximum minimum atan2 hypot logaddexp remainder fmod floor_divide copysign ge ne heaviside cosine_similarity cdist"
)


def assign(x, key, value):
    x = x.clone()
    x[key] = value
    return x


def rows(x):
    return torch.arange(len(x))


def codes(x):
    return x.argmax(1)


def spectrum(x):
    return torch.complex(x, x.flip(1))


# Functions of a batch of 3 × 4 × 6 samples.
IDIOMS = {
    **{name: getattr(torch, name) for name in ANY_INPUT.split()},
    **{name: lambda x, name=name: getattr(torch, name)(x.sigmoid()) for name in UNIT_INPUT.split()},
    **{name: getattr(F, name) for name in ACTIVATIONS.split()},
    **{name: lambda x, name=name: getattr(torch, name)(x, 1) for name in REDUCTIONS.split()},
    **{name: lambda x, name=name: sum(getattr(torch, name)(x, 2)) for name in WITH_INDICES.split()},
    **{name: lambda x, name=name: getattr(torch, name)(x, x.roll(1, 2)) for name in BINARY.split()},
    **{name: getattr(fft, name) for name in ("fft", "ifft2", "hfft", "ihfft", "irfft")},
    **{mode: lambda x, mode=mode: F.pad(x, (1, 2, 2, 0), mode) for mode in ("reflect", "replicate", "circular")},
    **{mode: lambda x, mode=mode: F.interpolate(x, (7, 4), mode=mode) for mode in ("nearest", "bicubic", "area")},
    "aligned corners": lambda x: F.interpolate(x[:, 0], scale_factor=1.5, mode="linear", align_corners=True),
    "powers": lambda x: 2**x + x**-2 / 1e4 + x.relu() ** 1.5 + x.abs() ** x.tanh() + x**0 + (2 + x * x).acosh(),
    "scaled sums": lambda x: torch.add(x, x.exp(), alpha=2).sub(x, alpha=3).addcmul(x, x).lerp(1 - x, x.sigmoid()),
    "tensor bounds": lambda x: x.clamp(-torch.ones(6), x.flip(2).abs()).clamp_min(-0.5),
    "norms": lambda x: (
        x.norm(1, 1) + x.norm(torch.inf, 1) + x.relu().norm(dim=1) + torch.linalg.norm(x, dim=(1, 2))[:, None]
    ),
    "logic": lambda x: ((x > 0) & (x < 1) | (x < -1) ^ (x < 0)).all(1) + (x > 1).any(1),
    "integers": lambda x: (3 * x).long() // 2 % 3 + 2 ** codes(x)[:, None],
    "integer bits": lambda x: (codes(x) ^ codes(-x)) + (codes(x) >> 1 & 1) + (codes(x) << 2 | 5),
    "cross": lambda x: torch.cross(x, x.flip(2), dim=1),
    "gradient": lambda x: torch.gradient(x, dim=-1)[0] + torch.trapezoid(x)[..., None],
    "diagonal": lambda x: x.diagonal(1, 2, 3) + torch.einsum("bcii->bc", x[..., :4])[..., None],
    "three factors": lambda x: torch.einsum("bij,bkj,bkl->bil", *x.unbind(1)),
    "matrix power": lambda x: torch.linalg.matrix_power(x[..., :4], 3) @ torch.ones(4),
    "solve": lambda x: torch.linalg.solve(x[..., :4] / 4 + 2 * torch.eye(4).roll(1, 0), x[..., 4:]),
    "solve vector": lambda x: (
        torch.linalg.solve(torch.ones(6, 6).tril(), x[:, 0, 0, :, None])[:, :4, 0]
        + torch.linalg.solve(x[:, 0, :, :4] + 5 * torch.eye(4), x[:, 1, :, 0])
    ),
    "matrix exponential": lambda x: x[..., :4].matrix_exp() + (9j * (x[..., :4] + x[..., :4].mT)).matrix_exp(),
    "strided volume": lambda x: F.conv3d(x[:, None], torch.arange(24.0).view(2, 1, 2, 3, 2), None, 2, 1, (2, 1, 2)),
    "inverse": lambda x: (x @ x.mT + torch.eye(4)).inverse(),
    "determinant": lambda x: x[..., :4].det() + (x @ x.mT).logdet(),
    "gaussian": lambda x: torch.distributions.MultivariateNormal(x[..., 0], x @ x.mT + torch.eye(4)).log_prob(
        x[..., 1]
    ),
    "pixel shuffle": lambda x: F.pixel_shuffle(F.pixel_unshuffle(x, 2).tanh().flip(1), 2),
    "patches": lambda x: F.fold(F.unfold(x, 2).tanh(), (4, 6), 2),
    "repeats": lambda x: x.repeat_interleave(2, 1).tile(1, 1, 2, 1).rot90(1, (2, 3)),
    "pools": lambda x: F.avg_pool2d(x, 3, 2, 1) + F.adaptive_max_pool2d(x, (2, 3)) + F.lp_pool2d(x, 2, 2),
    "pools in 1D": lambda x: F.max_pool1d(x[:, 0], 2) + F.avg_pool1d(x[:, 1], 2) + F.adaptive_avg_pool1d(x[:, 2], 3),
    "plain norms": lambda x: (
        F.group_norm(x, 1) + F.layer_norm(x, [6]) + F.instance_norm(x) + F.local_response_norm(x, 2)
    ),
    "frames": lambda x: F.conv1d(x.reshape(-1, 1, 3), torch.ones(2, 1, 2), padding=1).reshape(len(x), -1),
    "own kernels": lambda x: F.conv1d(x[None, :, 0, 0], x[:, 1, :1, :3], groups=len(x))[0],
    "attention": lambda x: F.scaled_dot_product_attention(x[:, :, :2], x.tanh(), x, scale=0.7),
    "attention in 3D": lambda x: F.scaled_dot_product_attention(*x.unbind(1), is_causal=True),
    "bilinear": lambda x: F.bilinear(x, x[..., :2], torch.arange(24.0).view(2, 6, 2) / 24),
    "warp": lambda x: F.grid_sample(x, x[..., :2].tanh(), align_corners=False),
    "masked assignment": lambda x: assign(x, x < 0, 2),
    "fixed mask": lambda x: assign(x, (..., torch.eye(4, 6).bool()), x[..., 0]),
    "triangle": lambda x: assign(x.new_zeros(len(x), 3, 3), (..., *torch.tril_indices(3, 3)), x[:, 0, 0]),
    "computed assignment": lambda x: assign(x, (rows(x), codes(x)[:, 0, 0]), x[:, 0] * 2),
    "computed index": lambda x: x[rows(x), :, codes(x)[:, 0, 0] - 1],
    "nearest neighbours": lambda x: x.gather(-1, x.abs().topk(2, largest=False).indices),
    "one-hot": lambda x: F.one_hot(codes(x), 3).movedim(-1, 1) + x.scatter(1, codes(-x)[:, None], 1.0),
    "histogram": lambda x: x.scatter_add(1, codes(x)[:, None], x[:, 1:2]),
    "mean by segment": lambda x: x.scatter_reduce(2, INDEX[:, None].expand_as(x), x.exp(), "mean", include_self=False),
    "table": lambda x: torch.arange(5.0).exp()[torch.bucketize(x, torch.linspace(-1, 1, 4))],
    "complex": lambda x: (1j * x).exp() * spectrum(x).conj() / (2 + spectrum(x) ** 2) - spectrum(x).mean(1, True),
    "complex functions": lambda x: (
        spectrum(x / 4).tanh() + spectrum(x).sin() * spectrum(x).cos().log() + spectrum(x).sqrt()
    ),
    "running extrema": lambda x: x.cummax(2)[0] + x.cummin(3)[0],
    "cholesky_solve": lambda x: x.cholesky_solve(x[..., :4].tril(-1) + 3 * torch.eye(4)),
    "hessian": lambda x: torch.vmap(torch.func.hessian(lambda v: (2 * v).cumsum(0).tanh().sum()))(x[:, 0, 0]),
    "polar": lambda x: torch.polar(spectrum(x).abs().tanh(), 2 * spectrum(x).angle()),
    "complex product": lambda x: F.pad(spectrum(x).mH @ x.to(torch.cfloat), (0, 1)),
    "spectral derivative": lambda x: fft.ifft(1j * fft.fftfreq(6) * fft.fft(x)).real,
    "3D spectrum": lambda x: fft.fftshift(fft.rfftn(x, dim=(1, 2, 3), norm="ortho"), (1, 2)),
    "spectrogram": lambda x: torch.stft(x.flatten(1), 8, 4, window=torch.hann_window(8), return_complex=True).abs(),
    "vmap": torch.vmap(lambda x: torch.outer(x[0, 0], x[1, 1]).trace() + x[0, 0].dot(x[0, 1])),
    "jacobian": lambda x: torch.vmap(torch.func.jacrev(lambda v: F.gelu(v).cumsum(0).sigmoid()))(x[:, 0, 0]),
    "loss": lambda x: (
        F.binary_cross_entropy_with_logits(x, x.sigmoid(), reduction="none") + F.huber_loss(x, -x, "none")
    ),
}
NO_GRADIENT = ("floor_divide", "heaviside")


@pytest.mark.slow
@pytest.mark.parametrize("name", IDIOMS)
def test_idiom_has_the_outputs_and_gradients_of_torch(name):
    def forward(m, x):
        y = IDIOMS[name](x + m.shift)
        return torch.view_as_real(y.resolve_conj()) if y.is_complex() else y

    torch.manual_seed(0)
    module, (example, batch) = Net(forward, shift=weight(3, 4, 6)), torch.randn(2, 5, 3, 4, 6)
    equivalent = to_torch(*convert_module(module, example))

    found, expected = equivalent(batch), module(batch)

    torch.testing.assert_close(found, expected, rtol=1e-4, atol=1e-4)
    if expected.requires_grad and name not in NO_GRADIENT:
        ((found + expected) * torch.randn_like(found)).sum().backward()
        torch.testing.assert_close(equivalent.shift.grad, module.shift.grad, rtol=1e-3, atol=1e-3)
