"""Torch models that contributors write themselves, with their usual layers and sizes."""

from collections.abc import Callable, Mapping, Sequence
from itertools import pairwise
from typing import Final

import torch
from torch import Tensor, nn

Activation = Callable[[], nn.Module]
# Inverted residual blocks: expanded channels, output channels, kernel and stride.
Blocks = Sequence[tuple[int, int, int, int]]


class Apply(nn.Module):
    """A function of the input and of some layers."""

    def __init__(self, function: Callable[..., Tensor], *layers: nn.Module) -> None:
        super().__init__()
        self.function, self.layers = function, nn.ModuleList(layers)

    def forward(self, x: Tensor) -> Tensor:
        return self.function(x, *self.layers)


def residual(*layers: nn.Module) -> nn.Module:
    return Apply(lambda x, branch: x + branch(x), nn.Sequential(*layers))


def convolve(
    given: int, made: int, kernel: int, stride: int = 1, groups: int = 1, activation: Activation = nn.ReLU
) -> nn.Module:
    layer = nn.Conv2d(given, made, kernel, stride, kernel // 2, groups=groups, bias=False)
    return nn.Sequential(layer, nn.BatchNorm2d(made), activation())


def build_backbone(blocks: Blocks, head: int) -> nn.Module:
    """Build MobileNetV3 without its classifier."""
    layers, given = [convolve(3, 16, 3, 2, 1, nn.Hardswish)], 16
    for wide, made, kernel, stride in blocks:
        inner = [convolve(given, wide, 1, 1, 1, nn.Hardswish)] if wide != given else []
        inner.append(convolve(wide, wide, kernel, stride, wide, nn.Hardswish))
        squeeze = nn.AdaptiveAvgPool2d(1), nn.Conv2d(wide, given // 4, 1), nn.Hardswish()
        excite = nn.Sequential(*squeeze, nn.Conv2d(given // 4, wide, 1), nn.Hardsigmoid())
        inner += [Apply(lambda x, excite: x * excite(x), excite), convolve(wide, made, 1, 1, 1, nn.Identity)]
        layers.append(residual(*inner) if (given, stride) == (made, 1) else nn.Sequential(*inner))
        given = made
    return nn.Sequential(*layers, convolve(given, head, 1, 1, 1, nn.Hardswish))


MOBILENET_3: Final = (
    *((16, 16, 3, 2), (72, 24, 3, 2), (88, 24, 3, 1), (96, 40, 5, 2), (240, 40, 5, 1), (240, 40, 5, 1)),
    *((120, 48, 5, 1), (144, 48, 5, 1), (288, 96, 5, 2), (576, 96, 5, 1), (576, 96, 5, 1)),
)


def build_unet(given: int = 3, width: int = 16) -> nn.Module:
    def double(given: int) -> nn.Module:
        return nn.Sequential(convolve(given, width, 3), convolve(width, width, 3))

    if width == 128:
        return double(given)
    inner = nn.Sequential(nn.MaxPool2d(2), build_unet(width, 2 * width), nn.ConvTranspose2d(2 * width, width, 2, 2))
    skip = Apply(lambda x, inner: torch.cat([x, inner(x)], 1), inner)
    return nn.Sequential(double(given), skip, double(2 * width), *([nn.Conv2d(width, 1, 1)] if given == 3 else []))


def build_cnn_1d() -> nn.Module:
    layers: list[nn.Module] = []
    for given, made in pairwise((8, 32, 64, 128)):
        layers += [nn.Conv1d(given, made, 5, padding=2), nn.ReLU(), nn.MaxPool1d(2)]
    return nn.Sequential(*layers, Apply(lambda x: x.mean(2)), nn.Linear(128, 10))


def build_mlp(activation: Activation) -> nn.Module:
    return nn.Sequential(nn.Linear(32, 256), activation(), nn.Linear(256, 256), activation(), nn.Linear(256, 1))


def recur(layer: nn.Module) -> nn.Module:
    return nn.Sequential(Apply(lambda x, layer: layer(x)[0][:, -1], layer), nn.Linear(128, 1))


def branch(*branches: nn.Module) -> nn.Module:
    return Apply(lambda x, *layers: torch.cat([layer(x) for layer in layers], 1), *branches)


def build_deeplab(channels: int = 576, width: int = 256) -> nn.Module:
    """Build DeepLabv3's head behind a MobileNet with an output stride of 16."""
    blocks = [(wide, made, kernel, 1 if made == 96 else stride) for wide, made, kernel, stride in MOBILENET_3]
    backbone = build_backbone(blocks, channels)
    atrous = [nn.Sequential(nn.Conv2d(channels, width, 3, 1, rate, rate), nn.ReLU()) for rate in (12, 24, 36)]
    context = nn.Sequential(nn.AdaptiveAvgPool2d(1), convolve(channels, width, 1), nn.Upsample(14, mode="bilinear"))
    head = branch(convolve(channels, width, 1), *atrous, context), convolve(5 * width, width, 1)
    classes = convolve(width, width, 3), nn.Conv2d(width, 2, 1), nn.Upsample(224, mode="bilinear")
    return nn.Sequential(backbone, *head, *classes)


def build_tcn(width: int = 32) -> nn.Module:
    """Build a TCN that reads all time steps. With only the last one, the importer would skip most of the work."""

    def causal(dilation: int) -> nn.Module:
        layer = nn.Conv1d(width, width, 3, padding=2 * dilation, dilation=dilation)
        return Apply(lambda x, layer: layer(x)[..., : -2 * dilation].relu(), layer)

    levels = [nn.Sequential(residual(causal(2**level), causal(2**level)), nn.ReLU()) for level in range(7)]
    return nn.Sequential(nn.Conv1d(8, width, 1), *levels, Apply(lambda x: x.mean(2)), nn.Linear(width, 1))


def build_wavenet(width: int = 32, depth: int = 9) -> nn.Module:
    def run(x: Tensor, *layers: nn.Module) -> Tensor:
        skips: list[Tensor] = []
        for level in range(depth):
            signal, gate, mix, skip = layers[4 * level : 4 * level + 4]
            past = nn.functional.pad(x, (2**level, 0))
            gated = signal(past).tanh() * gate(past).sigmoid()
            x = x + mix(gated)
            skips.append(skip(gated))
        return sum(skips[1:], skips[0]).relu()

    layers = [nn.Conv1d(width, width, size, dilation=2**level) for level in range(depth) for size in (2, 2, 1, 1)]
    return nn.Sequential(nn.Conv1d(1, width, 1), Apply(run, *layers), nn.Conv1d(width, 1, 1))


def build_text_cnn(width: int = 300) -> nn.Module:
    def detect(words: int) -> nn.Module:
        return Apply(lambda x, layer: layer(x).relu().squeeze(3).amax(2), nn.Conv2d(1, 100, (words, width)))

    words = nn.Embedding(VOCABULARY, width), Apply(lambda x: x[:, None])
    return nn.Sequential(*words, branch(*map(detect, (3, 4, 5))), nn.Linear(300, 2))


def build_eegnet(electrodes: int = 22) -> nn.Module:
    def finish(length: int) -> nn.Module:
        return nn.Sequential(nn.BatchNorm2d(16), nn.ELU(), nn.AvgPool2d((1, length)))

    temporal = Apply(lambda x: x[:, None]), nn.Conv2d(1, 8, (1, 64), padding=(0, 32)), nn.BatchNorm2d(8)
    spatial = nn.Conv2d(8, 16, (electrodes, 1), groups=8), finish(4)
    separable = nn.Conv2d(16, 16, (1, 16), padding=(0, 8), groups=16), nn.Conv2d(16, 16, 1), finish(8)
    return nn.Sequential(*temporal, *spatial, *separable, nn.Flatten(), nn.Linear(128, 4))


def build_encoder_decoder(kind: Callable[..., nn.Module] = nn.GRU, horizon: int = 24) -> nn.Module:
    """Build a forecaster whose decoder starts from the encoder's state, and reads its own predictions."""

    def run(x: Tensor, encoder: nn.Module, decoder: nn.Module, head: nn.Module) -> Tensor:
        state, values = encoder(x)[1], [x[:, -1:, :1]]
        for _ in range(horizon):
            y, state = decoder(values[-1], state)
            values.append(head(y))
        return torch.cat(values[1:], 1).flatten(1)

    return Apply(run, kind(16, 128, batch_first=True), kind(1, 128, batch_first=True), nn.Linear(128, 1))


def build_mixture(experts: int = 8) -> nn.Module:
    def run(x: Tensor, router: nn.Module, *layers: nn.Module) -> Tensor:
        logits = router(x)
        best, indices = logits.topk(2)
        weights = torch.zeros_like(logits).scatter(1, indices, best.softmax(1))
        return (torch.cat([layer(x) for layer in layers], 1) * weights).sum(1, keepdim=True)

    return Apply(run, nn.Linear(32, experts), *(build_mlp(nn.ReLU) for _ in range(experts)))


VOCABULARY: Final = 20_000
PHOTO: Final = (3, 224, 224)
# Each model, with the shape of the samples that are timed together.
FAMILIES: Final[Mapping[str, tuple[Callable[[], nn.Module], tuple[int, ...]]]] = {
    "U-Net": (build_unet, (2, 3, 128, 128)),
    "DeepLabv3": (build_deeplab, (2, *PHOTO)),
    "CNN-1D": (build_cnn_1d, (64, 8, 512)),
    "TCN": (build_tcn, (32, 8, 256)),
    "WaveNet": (build_wavenet, (16, 1, 512)),
    "TextCNN": (build_text_cnn, (32, 64)),
    "EEGNet": (build_eegnet, (32, 22, 256)),
    "MoE": (build_mixture, (1024, 32)),
    "MLP-SELU": (lambda: build_mlp(nn.SELU), (4096, 32)),
    "MLP-Softplus": (lambda: build_mlp(nn.Softplus), (4096, 32)),
    "MLP-Mish": (lambda: build_mlp(nn.Mish), (4096, 32)),
    "GRU": (lambda: recur(nn.GRU(16, 128, batch_first=True)), (96, 100, 16)),
    "LSTM": (lambda: recur(nn.LSTM(16, 128, batch_first=True)), (96, 100, 16)),
    "LSTM-2-layers": (lambda: recur(nn.LSTM(16, 128, 2, batch_first=True)), (96, 100, 16)),
    "GRU-seq2seq": (build_encoder_decoder, (96, 100, 16)),
}
