"""Torch models of the families that contributors bring, with the layers and sizes of their usual implementations."""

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


def classify(channels: int) -> nn.Module:
    return nn.Sequential(nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Linear(channels, 100))


def build_resnet() -> nn.Module:
    layers = [convolve(3, 64, 7, 2), nn.MaxPool2d(3, 2, 1)]
    for given, made in pairwise((64, 64, 64, 128, 128, 256, 256, 512, 512)):
        branch = nn.Sequential(convolve(given, made, 3, made // given), convolve(made, made, 3, 1, 1, nn.Identity))
        shortcut = nn.Identity() if given == made else convolve(given, made, 1, 2, 1, nn.Identity)
        layers.append(Apply(lambda x, branch, shortcut: (branch(x) + shortcut(x)).relu(), branch, shortcut))
    return nn.Sequential(*layers, classify(512))


def build_convnext() -> nn.Module:
    def permuted(*layers: nn.Module) -> nn.Module:
        return Apply(lambda x, inner: inner(x.permute(0, 2, 3, 1)).permute(0, 3, 1, 2), nn.Sequential(*layers))

    def block(width: int) -> nn.Module:
        mixer = permuted(nn.LayerNorm(width), nn.Linear(width, 4 * width), nn.GELU(), nn.Linear(4 * width, width))
        return residual(nn.Conv2d(width, width, 7, padding=3, groups=width), mixer)

    layers = [nn.Conv2d(3, 96, 4, 4), permuted(nn.LayerNorm(96))]
    for width, depth in ((96, 3), (192, 3), (384, 9), (768, 3)):
        layers += [permuted(nn.LayerNorm(width // 2)), nn.Conv2d(width // 2, width, 2, 2)] if width > 96 else []
        layers += [block(width) for _ in range(depth)]
    return nn.Sequential(*layers, classify(768))


def build_mobile(stem: int, blocks: Blocks, head: int, activation: Activation, gate: Activation | None) -> nn.Module:
    layers, given = [convolve(3, stem, 3, 2, 1, activation)], stem
    for wide, made, kernel, stride in blocks:
        inner = [convolve(given, wide, 1, 1, 1, activation)] if wide != given else []
        inner.append(convolve(wide, wide, kernel, stride, wide, activation))
        if gate:
            squeeze = nn.AdaptiveAvgPool2d(1), nn.Conv2d(wide, given // 4, 1), activation()
            excite = nn.Sequential(*squeeze, nn.Conv2d(given // 4, wide, 1), gate())
            inner.append(Apply(lambda x, excite: x * excite(x), excite))
        inner.append(convolve(wide, made, 1, 1, 1, nn.Identity))
        layers.append(residual(*inner) if (given, stride) == (made, 1) else nn.Sequential(*inner))
        given = made
    return nn.Sequential(*layers, convolve(given, head, 1, 1, 1, activation), classify(head))


def list_blocks(*stages: tuple[int, int, int, int]) -> Blocks:
    """List the blocks of MobileNetV2 or EfficientNet from each stage's channels, depth, kernel and stride."""
    blocks = [(32, 16, 3, 1)]
    for made, depth, kernel, stride in stages:
        blocks += [(6 * blocks[-1][1], made, kernel, stride), *[(6 * made, made, kernel, 1)] * (depth - 1)]
    return blocks


MOBILENET_2: Final = list_blocks(
    (24, 2, 3, 2), (32, 3, 3, 2), (64, 4, 3, 2), (96, 3, 3, 1), (160, 3, 3, 2), (320, 1, 3, 1)
)
EFFICIENTNET: Final = list_blocks(
    (24, 2, 3, 2), (40, 2, 5, 2), (80, 3, 3, 2), (112, 3, 5, 1), (192, 4, 5, 2), (320, 1, 3, 1)
)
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


def encode(width: int, depth: int, heads: int) -> nn.Module:
    """Build a transformer encoder, followed by the mean over its positions."""

    def attend(x: Tensor, query: nn.Module, key: nn.Module, value: nn.Module) -> Tensor:
        q, k, v = (one(x).unflatten(2, (heads, width // heads)).transpose(1, 2) for one in (query, key, value))
        weights: Tensor = (q @ k.transpose(2, 3) * (width // heads) ** -0.5).softmax(-1)
        return weights.matmul(v).transpose(1, 2).flatten(2)

    layers = []
    for _ in range(depth):
        attention = Apply(attend, *(nn.Linear(width, width) for _ in range(3)))
        layers.append(residual(nn.LayerNorm(width), attention, nn.Linear(width, width)))
        layers.append(
            residual(nn.LayerNorm(width), nn.Linear(width, 4 * width), nn.GELU(), nn.Linear(4 * width, width))
        )
    return nn.Sequential(*layers, Apply(lambda x: x.mean(1)))


def scale(*shape: int) -> nn.Module:
    factor, shift = torch.randn(shape), torch.randn(shape)
    return Apply(lambda x: x * factor + shift)


def build_tabm(members: int = 16, width: int = 256) -> nn.Module:
    layers: list[nn.Module] = [Apply(lambda x: x[:, None])]
    for given in (32, width, width):
        layers += [scale(members, given), nn.Linear(given, width, bias=False), scale(members, width), nn.ReLU()]
    return nn.Sequential(*layers, nn.Linear(width, 1), Apply(lambda x: x.mean(1)))


def build_cnn_1d() -> nn.Module:
    layers: list[nn.Module] = []
    for given, made in pairwise((8, 32, 64, 128)):
        layers += [nn.Conv1d(given, made, 5, padding=2), nn.ReLU(), nn.MaxPool1d(2)]
    return nn.Sequential(*layers, Apply(lambda x: x.mean(2)), nn.Linear(128, 10))


def build_mlp(activation: Activation) -> nn.Module:
    return nn.Sequential(nn.Linear(32, 256), activation(), nn.Linear(256, 256), activation(), nn.Linear(256, 1))


def recur(layer: nn.Module) -> nn.Module:
    return nn.Sequential(Apply(lambda x, layer: layer(x)[0][:, -1], layer), nn.Linear(128, 1))


def build_vit() -> nn.Module:
    return nn.Sequential(nn.Conv2d(3, 384, 16, 16), Apply(lambda x: x.flatten(2).transpose(1, 2)), encode(384, 12, 6))


def build_ft_transformer() -> nn.Module:
    return nn.Sequential(Apply(lambda x: x[..., None]), scale(32, 96), encode(96, 3, 8), nn.Linear(96, 1))


def branch(*branches: nn.Module) -> nn.Module:
    return Apply(lambda x, *layers: torch.cat([layer(x) for layer in layers], 1), *branches)


def build_inception() -> nn.Module:
    """Build Inception v3, without its auxiliary classifier."""

    def stack(given: int, *layers: tuple[int, int, int], stride: int = 1) -> nn.Module:
        """Chain convolutions, given their channels, height and width. A last one with a stride has no padding."""
        modules: list[nn.Module] = []
        for number, (made, height, width) in enumerate(layers, 1):
            step = stride if number == len(layers) else 1
            padding = (height // 2, width // 2) if step == 1 else 0
            modules += [nn.Conv2d(given, made, (height, width), step, padding), nn.BatchNorm2d(made), nn.ReLU()]
            given = made
        return nn.Sequential(*modules)

    def block(given: int, direct: int, pooled: int, *others: nn.Module) -> nn.Module:
        pool = nn.Sequential(nn.AvgPool2d(3, 1, 1), stack(given, (pooled, 1, 1)))
        return branch(stack(given, (direct, 1, 1)), *others, pool)

    def fork() -> nn.Module:
        return branch(stack(384, (384, 1, 3)), stack(384, (384, 3, 1)))

    wide, pool = ((64, 1, 1), (96, 3, 3), (96, 3, 3)), nn.MaxPool2d(3, 2)
    layers = [stack(3, (32, 3, 3), stride=2), nn.Conv2d(32, 32, 3), nn.ReLU(), stack(32, (64, 3, 3)), pool]
    layers += [stack(64, (80, 1, 1)), nn.Conv2d(80, 192, 3), nn.ReLU(), pool]
    for given, pooled in ((192, 32), (256, 64), (288, 64)):
        layers.append(block(given, 64, pooled, stack(given, (48, 1, 1), (64, 5, 5)), stack(given, *wide)))
    layers.append(branch(stack(288, (384, 3, 3), stride=2), stack(288, *wide, stride=2), pool))
    for n in (128, 160, 160, 192):
        double = stack(768, (n, 1, 1), (n, 7, 1), (n, 1, 7), (n, 7, 1), (192, 1, 7))
        layers.append(block(768, 192, 192, stack(768, (n, 1, 1), (n, 1, 7), (192, 7, 1)), double))
    factored = stack(768, (192, 1, 1), (192, 1, 7), (192, 7, 1), (192, 3, 3), stride=2)
    layers.append(branch(stack(768, (192, 1, 1), (320, 3, 3), stride=2), factored, pool))
    for given in (1280, 2048):
        stems = stack(given, (384, 1, 1)), stack(given, (448, 1, 1), (384, 3, 3))
        layers.append(block(given, 320, 192, *(nn.Sequential(stem, fork()) for stem in stems)))
    return nn.Sequential(*layers, classify(2048))


def build_deeplab(channels: int = 576, width: int = 256) -> nn.Module:
    """Build DeepLabv3's head behind a MobileNet with an output stride of 16."""
    blocks = [(wide, made, kernel, 1 if made == 96 else stride) for wide, made, kernel, stride in MOBILENET_3]
    backbone = nn.Sequential(*list(build_mobile(16, blocks, channels, nn.Hardswish, nn.Hardsigmoid).children())[:-1])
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
    "ResNet-18": (build_resnet, (2, *PHOTO)),
    "ConvNeXt-tiny": (build_convnext, (1, *PHOTO)),
    "ViT-small": (build_vit, (1, *PHOTO)),
    "FT-Transformer": (build_ft_transformer, (64, 32)),
    "U-Net": (build_unet, (2, 3, 128, 128)),
    "MobileNetV2": (lambda: build_mobile(32, MOBILENET_2, 1280, nn.ReLU6, None), (2, *PHOTO)),
    "MobileNetV3": (lambda: build_mobile(16, MOBILENET_3, 576, nn.Hardswish, nn.Hardsigmoid), (8, *PHOTO)),
    "EfficientNet-B0": (lambda: build_mobile(32, EFFICIENTNET, 1280, nn.SiLU, nn.Sigmoid), (2, *PHOTO)),
    "Inception-v3": (build_inception, (1, 3, 299, 299)),
    "DeepLabv3": (build_deeplab, (2, *PHOTO)),
    "TabM": (build_tabm, (256, 32)),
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
