"""A Fourier neural operator for a periodic field in one dimension."""

import torch
from torch import Tensor, nn


class FourierLayer(nn.Module):
    """Mixes the channels of the lowest Fourier modes, and those of each grid point."""

    def __init__(self, width: int, modes: int) -> None:
        super().__init__()
        self.spectral = nn.Parameter(torch.randn(width, width, modes, dtype=torch.cfloat) / width)
        self.local = nn.Conv1d(width, width, 1)

    def forward(self, x: Tensor) -> Tensor:
        modes = torch.fft.rfft(x)[..., : self.spectral.shape[-1]]
        mixed = torch.fft.irfft(torch.einsum("bim,iom->bom", modes, self.spectral), x.shape[-1])
        return nn.functional.gelu(mixed + self.local(x))


class Surrogate(nn.Module):
    def __init__(self, width: int = 16, modes: int = 12) -> None:
        super().__init__()
        fourier_layers = (FourierLayer(width, modes) for _ in range(3))
        self.layers = nn.Sequential(nn.Conv1d(1, width, 1), *fourier_layers, nn.Conv1d(width, 1, 1))

    def forward(self, velocity: Tensor) -> Tensor:
        fields: Tensor = self.layers(velocity[:, None])
        return fields[:, 0]
