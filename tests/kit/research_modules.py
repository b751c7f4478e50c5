"""Small torch modules as researchers write them. `MODULES` maps a name to a function that builds one and a batch."""

import math
import warnings

import numpy as np
import torch
from torch import nn
from torch.nn import functional as F  # noqa: N812
from torch.nn.utils import parametrizations

MODULES = {}
EDGES = torch.tensor([[0, 1, 1, 2, 3, 3, 4, 0], [1, 0, 2, 1, 1, 4, 3, 3]])
CHECKS = torch.tensor([[1.0, 1, 0, 1, 1, 0, 0], [1, 0, 1, 1, 0, 1, 0], [0, 1, 1, 1, 0, 0, 1]])


class Net(nn.Module):
    """A module with these attributes, whose `forward` is `function(self, *inputs)`."""

    def __init__(self, function, **parts):
        super().__init__()
        self.function = function
        for name, part in parts.items():
            setattr(self, name, part)

    def forward(self, *inputs):
        return self.function(self, *inputs)


def weight(*shape, dtype=torch.float32):
    return nn.Parameter(torch.randn(shape, dtype=dtype) / 2)


def mlp(inputs, outputs, activation=nn.Tanh):
    return nn.Sequential(nn.Linear(inputs, 8), activation(), nn.Linear(8, outputs))


def case(*inputs):
    """Register a function that builds a module. An input is a sample's shape, or a function of the batch size."""

    def register(build):
        def build_with_batch(seed=0):
            torch.manual_seed(seed)
            with warnings.catch_warnings(action="ignore"):  # the first `weight_norm` is deprecated
                return build().eval(), tuple(one(5) if callable(one) else torch.randn(5, *one) for one in inputs)

        MODULES[build.__name__] = build_with_batch
        return build

    return register


@case((4,))
def normalized_regressor():
    def forward(m, x):
        phases = (x - m.mean) / m.std @ m.features + torch.from_numpy(m.offsets).float()
        return 10 * m.net(m.frozen(torch.cat([phases.sin(), phases.cos()], 1))).squeeze() * m.gain

    fixed = {"mean": nn.Buffer(torch.randn(4)), "std": nn.Buffer(1 + torch.rand(4), persistent=False)}
    fixed |= {"features": torch.randn(4, 3), "offsets": torch.randn(3).numpy().astype(np.float64)}
    return Net(
        forward,
        net=mlp(6, 1, nn.ELU),
        frozen=nn.Linear(6, 6).requires_grad_(False),
        gain=weight(),
        unused=weight(2),
        **fixed,
    )


@case((16,))
def fno_1d():
    def forward(m, u):
        grid = torch.tensor(np.linspace(0, 1, 16), dtype=torch.float).repeat(len(u), 1)
        x = m.lift(torch.stack([u, grid], -1)).permute(0, 2, 1)
        out = torch.zeros(len(x), 4, 9, dtype=torch.cfloat)
        out[:, :, :3] = torch.einsum("bix,iox->box", torch.fft.rfft(x)[:, :, :3], m.modes)
        return F.gelu(torch.fft.irfft(out, n=16) + m.skip(x))

    return Net(forward, lift=nn.Linear(2, 4), modes=weight(4, 4, 3, dtype=torch.cfloat), skip=nn.Conv1d(4, 4, 1))


@case((3, 8, 10))
def fno_2d():
    def forward(m, x):
        spectrum, out = torch.fft.rfft2(F.pad(x, [0, 1, 0, 1])), torch.zeros(len(x), 4, 9, 6, dtype=torch.cfloat)
        out[:, :, :2, :3] = torch.einsum("bixy,ioxy->boxy", spectrum[:, :, :2, :3], m.low)
        out[:, :, -2:, :3] = torch.einsum("bixy,ioxy->boxy", spectrum[:, :, -2:, :3], torch.view_as_complex(m.high))
        return torch.fft.irfft2(out, s=(9, 11))[..., :-1, :-1]

    return Net(forward, low=weight(3, 4, 2, 3, dtype=torch.cfloat), high=weight(3, 4, 2, 3, 2))


@case((2, 8, 8))
def u_net():
    def forward(m, x):
        skip = m.first(x)
        low = m.second(F.max_pool2d(skip, 2))
        return m.last(torch.cat([skip, m.up(low), F.interpolate(low, scale_factor=2, mode="bilinear")], 1))

    first = nn.Sequential(nn.Conv2d(2, 4, 3, padding=1, padding_mode="circular"), nn.BatchNorm2d(4), nn.ReLU(True))
    second = nn.Sequential(nn.Conv2d(4, 4, (3, 1), padding="same"), nn.GroupNorm(2, 4, eps=0.1), nn.PReLU(4))
    return Net(forward, first=first, second=second, up=nn.ConvTranspose2d(4, 2, 2, 2), last=nn.Conv2d(10, 1, 1))


@case((2, 4, 4, 4))
def volume_autoencoder():
    down = nn.Conv3d(2, 4, 3, padding=1, groups=2), nn.BatchNorm3d(4), nn.SiLU(), nn.MaxPool3d(2)
    return nn.Sequential(*down, nn.ConvTranspose3d(4, 2, 3, 2, 1, output_padding=1))


@case((2, 9))
def normalized_layers():
    return nn.Sequential(
        nn.utils.weight_norm(nn.Conv1d(2, 3, 3, dilation=2, padding=2)),
        nn.BatchNorm1d(3, eps=0.1),
        parametrizations.weight_norm(nn.ConvTranspose1d(3, 3, 2, stride=2)),
        nn.InstanceNorm1d(3, affine=True),
        nn.utils.spectral_norm(nn.Linear(18, 5)),
        nn.LayerNorm((3, 5), eps=0.1),
        nn.RMSNorm(5),
        nn.Dropout(),
        parametrizations.spectral_norm(nn.Linear(5, 1)),
    )


@case((6,), (3, 2), ())
def deep_onet():
    def forward(m, u, points, time):
        return torch.einsum("bp,bnp->bn", m.branch(u), torch.sin(30 * m.trunk(points))) + m.bias * time[:, None]

    return Net(forward, branch=mlp(6, 4), trunk=nn.Linear(2, 4), bias=nn.Parameter(torch.zeros(1)))


@case((6, 3))
def recurrent():
    def forward(m, x):
        y, (hidden, cell) = m.lstm(x)
        z, last = m.gru(y.transpose(0, 1), m.start.expand(1, len(x), 4).contiguous())
        return m.cell(last.squeeze(0), (hidden[-1], cell[1]))[0], m.rnn(z)[0][-1]

    lstm = nn.LSTM(3, 4, 2, batch_first=True, bidirectional=True)
    return Net(forward, lstm=lstm, gru=nn.GRU(8, 4), start=weight(4), cell=nn.LSTMCell(4, 4), rnn=nn.RNN(4, 2))


@case(lambda n: torch.randint(10, (n, 6)))
def tied_transformer():
    def forward(m, tokens):
        mask = nn.Transformer.generate_square_subsequent_mask(6)
        return m.head(m.layers(m.tokens(tokens) + m.places, mask))

    layers = nn.TransformerEncoder(nn.TransformerEncoderLayer(8, 2, 16, batch_first=True), 2)
    net = Net(forward, tokens=nn.Embedding(10, 8), places=weight(1, 6, 8), layers=layers, head=nn.Linear(8, 10))
    net.head.weight = net.tokens.weight
    return net


@case((5, 4), lambda n: torch.arange(5) >= torch.randint(1, 5, (n, 1)))
def masked_set():
    def forward(m, x, is_padding):
        x = m.layer(x, src_key_padding_mask=is_padding)
        pooled, _ = m.pool(m.seed.repeat(len(x), 1, 1), x, x, key_padding_mask=is_padding)
        mean = (x * ~is_padding[..., None]).sum(1) / (~is_padding).sum(1, keepdim=True)
        return pooled.squeeze() + mean + x.masked_fill(is_padding[..., None], -math.inf).max(1).values

    layer = nn.TransformerEncoderLayer(4, 2, 8, batch_first=True, norm_first=True)
    return Net(forward, layer=layer, pool=nn.MultiheadAttention(4, 2, batch_first=True), seed=weight(1, 1, 4))


@case((5, 3))
def graph_network():
    def forward(m, x):
        source, target = m.edges
        messages = m.edge(torch.cat([x[:, source], (x[:, source] - x[:, target]).norm(dim=-1, keepdim=True)], -1))
        index = target.view(1, -1, 1).expand_as(messages)
        y = torch.zeros_like(x).index_add_(1, target, messages) + x.scatter_add(1, index, messages)
        y = y + x.scatter_reduce(1, index, messages, "amax", include_self=False)
        return torch.stack([torch.sparse.mm(m.adjacency, one) for one in y])

    return Net(
        forward, edge=mlp(4, 3), edges=nn.Buffer(EDGES), adjacency=nn.Buffer(torch.randn(5, 5).relu().to_sparse())
    )


@case((20, 3, 2))
def lstm_for_each_sensor():
    return Net(lambda m, x: m.lstm(x.flatten(0, 1))[0][:, -1].reshape(len(x), -1), lstm=nn.LSTM(2, 3, batch_first=True))


@case((2, 200, 200))
def wide_linear():
    return nn.Sequential(nn.Flatten(), nn.Linear(80_000, 1))


@case((7,))
def belief_propagation():
    def forward(m, llr):
        messages = torch.zeros(len(llr), 3, 7)
        for scale in m.scales:
            incoming = (llr + messages.sum(1))[:, None] - messages
            t = torch.where(CHECKS > 0, torch.tanh(incoming / 2), 1)
            messages = 2 * torch.atanh((t.prod(2, keepdim=True) / t).clamp(-0.999, 0.999)) * (scale * CHECKS)
        return llr + messages.sum(1)

    return Net(forward, scales=nn.Parameter(torch.ones(3, 3, 7)))


@case(lambda n: torch.randn(n, 4, dtype=torch.float64))
def ista_in_float64():
    def forward(m, y):
        x = y.new_zeros(len(y), 6)
        for threshold in m.thresholds:
            x = x + m.step * (y - x @ m.matrix.T) @ m.matrix
            x = x.sign() * F.relu(x.abs() - threshold / 10)
        return x

    thresholds = nn.ParameterList([weight() for _ in range(3)])
    return Net(forward, step=weight(), thresholds=thresholds, matrix=nn.Buffer(torch.randn(4, 6))).double()


@case((3,), ())
def mixture_density():
    def forward(m, x, y):
        assert torch.isfinite(x).all()
        if y.isnan().any():
            raise ValueError("y is missing")
        logits, mean, scale = m.net(x).chunk(3, -1)
        parts = torch.distributions.Normal(mean, F.softplus(scale))
        density = torch.logsumexp(logits.log_softmax(-1) + parts.log_prob(y[:, None]), -1)
        return {"density": density, "best": logits.argmax(-1), "is_positive": mean > 0}

    net = Net(forward, net=mlp(3, 6))
    nn.init.zeros_(net.net[2].weight), nn.init.zeros_(net.net[2].bias)
    return net


@case((4,))
def hamiltonian():
    def forward(m, x):
        with torch.enable_grad():
            x = x.detach().requires_grad_()
            (slope,) = torch.autograd.grad(m.energy(x).sum() + x[:, 2:].square().sum(), x, create_graph=True)
        return torch.cat([slope[:, 2:], -slope[:, :2]], 1)

    return Net(forward, energy=nn.Sequential(mlp(4, 4, nn.Softplus), nn.LayerNorm(4), nn.SiLU(), mlp(4, 1)))


@case((8,))
def stencil():
    def forward(m, u):
        for _ in range(3):
            u = u + m.rate.exp() / 10 * (u.roll(1, 1) - 2 * u + u.roll(-1, 1))
            u[:, 1:-1] += m.flux(u.clone().unfold(1, 3, 1)).squeeze()
            u[:, 0] = 1
        return F.linear(u, m.mix * torch.ones(8, 8).tril())

    return Net(forward, rate=weight(), flux=mlp(3, 1), mix=weight(8, 8))
