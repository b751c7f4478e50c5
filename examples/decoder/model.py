"""A neural decoder, which maps the toric code's syndrome to the logits of the four classes of logical error."""

from torch import Tensor, nn


class Decoder(nn.Module):
    def __init__(self, size: int = 5, width: int = 128) -> None:
        super().__init__()
        self.layers = nn.Sequential(
            nn.Linear(size * size, width), nn.SiLU(), nn.Linear(width, width), nn.SiLU(), nn.Linear(width, 4)
        )

    def forward(self, syndrome: Tensor) -> Tensor:
        logits: Tensor = self.layers(2 * syndrome.flatten(1) - 1)
        return logits
