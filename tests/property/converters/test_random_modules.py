"""Small random modules, many of whose axes have size one, convert and agree with torch on new weights."""

import random

import numpy as np
import pytest
import torch
from torch import nn
from torch.nn import functional

from zarathustra.converters.modules import convert_module
from zarathustra.files.weights import encode_weights
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.model_file import read_model
from zarathustra.scoring.engines import build_graph

SIZES = (1, 1, 1, 2, 3, 5)
ROWS = 6


class Call(nn.Module):
    """Computes `function(x, part)`, where `part` is a layer, or the shape of a parameter."""

    def __init__(self, function, part=None):
        super().__init__()
        self.function = function
        self.part = nn.Parameter(torch.rand(part) + 0.5) if isinstance(part, tuple) else part

    def forward(self, x):
        return self.function(x) if self.part is None else self.function(x, self.part)


def on_images(layer):
    return Call(lambda x, layer: layer(x.unsqueeze(2)).flatten(2), layer)


def list_layers(length, width, size):
    """Return layers by name. Each takes a batch of shape (rows, length, width), and returns one with three axes."""
    return {
        "linear": nn.Linear(width, size),
        "linear without bias": nn.Linear(width, size, bias=False),
        "bilinear": Call(lambda x, layer: layer(x, x), nn.Bilinear(width, width, size)),
        "convolution": nn.Conv1d(length, size, 3, padding=1, stride=size),
        "depthwise": nn.Conv1d(length, length, 1, groups=length),
        "circular": nn.Conv1d(length, size, 3, padding=1, padding_mode="circular"),
        "transposed": nn.ConvTranspose1d(length, 1, size),
        "convolution 2d": on_images(nn.Conv2d(length, size, 1)),
        "batch norm": nn.BatchNorm1d(length),
        "batch norm 2d": on_images(nn.BatchNorm2d(length)),
        "layer norm": nn.LayerNorm(width, eps=0.1),
        "group norm": Call(lambda x, layer: layer(x.repeat(1, 1, 2)), nn.GroupNorm(1, length, eps=0.1)),
        "rms norm": nn.RMSNorm(width, eps=0.1),
        "own rms norm": Call(lambda x, w: w * (x * (x.pow(2).mean(-1, keepdim=True) + 0.1).rsqrt()), (width,)),
        "learned epsilon": Call(lambda x, w: x * (x.pow(2).mean(-1, keepdim=True) + w).rsqrt(), ()),
        "prelu": nn.PReLU(length),
        "gelu": nn.GELU(),
        "softmax": nn.Softmax(-1),
        "log softmax": nn.LogSoftmax(1),
        "max pool": nn.MaxPool1d(width),
        "average pool": on_images(nn.AdaptiveAvgPool2d(1)),
        "upsample": nn.Upsample(size=size, mode="linear"),
        "gru": Call(lambda x, layer: layer(x)[0], nn.GRU(width, size, batch_first=True)),
        "lstm": Call(lambda x, layer: layer(x)[0], nn.LSTM(width, size, batch_first=True, bidirectional=True)),
        "transformer": nn.TransformerEncoderLayer(width, 1, size, batch_first=True, layer_norm_eps=0.1),
        "causal attention": Call(lambda x: functional.scaled_dot_product_attention(x, x, x, is_causal=True)),
        "positions": Call(lambda x, layer: x + layer(torch.arange(length)), nn.Embedding(length, 1)),
        "class token": Call(lambda x, w: torch.cat([w.expand(len(x), 1, width), x], 1), (1, 1, width)),
        "scale": Call(torch.mul, ()),
        "divide": Call(torch.div, (1,)),
        "shift": Call(torch.add, (length, 1)),
        "left product": Call(lambda x, w: w @ x, (size, length)),
        "dot product": Call(lambda x, w: (x @ w)[..., None], (width,)),
        "distances": Call(lambda x, w: torch.cdist(x, w[None]), (size, width)),
        "gram matrix": Call(lambda x: x @ x.mT),
        "transpose": Call(lambda x: x.mT),
        "squeeze": Call(lambda x: x.squeeze().reshape(-1, 1, length * width)),
        "last": Call(lambda x: x[:, -1:]),
        "differences": Call(lambda x: torch.cat([x[:, :1], x[:, 1:] - x[:, :-1]], 1)),
        "sum": Call(lambda x: x.sum(1, keepdim=True)),
        "maximum": Call(lambda x: x.max(-1, keepdim=True).values),
        "variance": Call(lambda x: x + x.var(-1, keepdim=True, correction=0)),
        "logsumexp": Call(lambda x: x.logsumexp(1, keepdim=True)),
        "cumulative sum": Call(lambda x: x.cumsum(1).flip(2).roll(1, 1)),
        "sort": Call(lambda x: x.sort(-1).values),
        "spectrum": Call(lambda x: torch.fft.irfft(torch.fft.rfft(x), width)),
    }


def build_module(seed):
    """Return a module whose last layer is trainable, and a batch for it."""
    rng, module = random.Random(seed), nn.Sequential()
    torch.manual_seed(seed)
    length, width, tokens = rng.choices(SIZES, k=3)
    batch = torch.randn(ROWS, length, width)
    if rng.random() < 0.4:
        batch = torch.randint(tokens, (ROWS, length))
        bag = Call(lambda x, layer: layer(x).mean(1, keepdim=True), nn.Embedding(tokens, width))
        module.append(rng.choice([nn.Embedding(tokens, width), nn.Embedding(tokens, width, padding_idx=0), bag]))
    for depth in range(rng.randint(1, 4)):
        layers = list_layers(*module.eval()(batch).shape[1:], rng.choice(SIZES))
        name = rng.choice(list(layers))
        module.add_module(f"{name.replace(' ', '_')}_{depth}", layers[name])
    for parameter in module.parameters():
        parameter.requires_grad_(rng.random() < 0.8)
    module.add_module("head", nn.Linear(module.eval()(batch).shape[-1], rng.choice(SIZES)))
    return module.eval(), batch


@pytest.mark.parametrize("seed", [*range(60), *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(60, 600))])
def test_random_module_converts_and_agrees_with_torch(seed):
    module, batch = build_module(seed)
    converted = convert_module(module, batch)
    architecture = parse_architecture(converted.architecture)
    for parameter in module.parameters():
        if parameter.requires_grad:
            parameter.data += 0.2 * torch.rand_like(parameter)

    weights = encode_weights(module, architecture, converted.base)
    found = build_graph(*read_model(architecture, weights, converted.base)).run({"x": batch.double().numpy()})["y"]

    found = found.reshape(ROWS, *architecture.returned_shapes[0])
    np.testing.assert_allclose(found, module(batch).detach(), rtol=1e-3, atol=1e-3, err_msg=str(module))
