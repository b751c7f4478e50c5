"""Finite masks become true ones, and the proof passes exactly the graphs in which no weights can see a later token."""

import numpy as np
import pytest
import torch
from torch import nn
from torch.nn import functional

from zarathustra import to_torch
from zarathustra.converters.modules import convert_module
from zarathustra.converters.modules.causality import CausalityProof

LENGTH, WIDTH = 5, 4
TOKENS = torch.randint(1, 8, (6, LENGTH), generator=torch.Generator().manual_seed(0))
IS_REAL = (torch.arange(LENGTH) < torch.tensor([5, 4, 3, 5, 2, 1])[:, None]).long()
VISIBLE = torch.ones(LENGTH, LENGTH).tril()
HIDDEN = VISIBLE == 0
LOWEST = torch.finfo(torch.float32).min


class Model(nn.Module):
    """One layer, in which `mix(model, x, scores, is_real)` combines the positions."""

    def __init__(self, mix):
        super().__init__()
        torch.manual_seed(0)
        self.mix, self.embedding = mix, nn.Embedding(8, WIDTH)
        self.query, self.key = nn.Linear(WIDTH, WIDTH), nn.Linear(WIDTH, WIDTH)
        self.bias, self.mask = nn.Parameter(torch.randn(LENGTH, LENGTH)), nn.Parameter(VISIBLE.clone())
        self.convolution, self.lstm = nn.Conv1d(WIDTH, WIDTH, 3), nn.LSTM(WIDTH, WIDTH, batch_first=True)

    def forward(self, tokens, is_real):
        x = self.embedding(tokens)
        return x + self.mix(self, x, self.query(x) @ self.key(x).mT, is_real[:, None])


def attention(mask):
    return lambda m, x, scores, is_real: mask(m, scores, is_real).softmax(-1) @ x


def sdpa(x, **options):
    return functional.scaled_dot_product_attention(*[x[:, None]] * 3, **options)[:, 0]


def route(m, x, count):
    """An expert that takes the tokens for which `count` of the assigned ones is within its capacity."""
    is_assigned = (x[..., :1] > 0).float()
    return m.key(x) * is_assigned * (count(is_assigned) <= 2)


MASKS = {
    "replaced": lambda m, s, real: s.masked_fill(HIDDEN, -1e9),
    "infinite": lambda m, s, real: s.masked_fill(HIDDEN, -torch.inf),
    "added": lambda m, s, real: s + HIDDEN * LOWEST,
    "bfloat16": lambda m, s, real: s + (HIDDEN * -1e4).bfloat16(),
    "multiplied": lambda m, s, real: s * VISIBLE - 1e4 * (1 - VISIBLE),
    "scaled afterwards": lambda m, s, real: torch.where(HIDDEN, -1e4, s) / 3,
    "with a position bias": lambda m, s, real: s + (m.bias + HIDDEN * -1e9),
    "plus padding": lambda m, s, real: s + HIDDEN * -1e9 + (1 - real) * -1e9,
    "and padding": lambda m, s, real: s + torch.where(~HIDDEN & real.bool(), 0, LOWEST),
    "or padding": lambda m, s, real: s.masked_fill(HIDDEN | (real == 0), -1e9),
    "clamped": lambda m, s, real: torch.max(s + HIDDEN * LOWEST, torch.tensor(LOWEST)),
}
CAUSAL = {
    **{name: attention(mask) for name, mask in MASKS.items()},
    "sdpa": lambda m, x, *_: sdpa(x, is_causal=True),
    "sdpa with a finite mask": lambda m, x, *_: sdpa(x, attn_mask=HIDDEN * -1e9),
    "sdpa with a position bias": lambda m, x, *_: sdpa(x, attn_mask=m.bias + HIDDEN * LOWEST),
    "sdpa with padding": lambda m, x, s, real: sdpa(x, attn_mask=(~HIDDEN & real.bool())[:, None]),
    "linear attention": lambda m, x, s, _: (s * VISIBLE) @ x,
    "running mean": lambda m, x, *_: x.cumsum(1) / torch.arange(1, LENGTH + 1)[:, None],
    "convolution": lambda m, x, *_: m.convolution(functional.pad(x.mT, (2, 0))).mT,
    "lstm": lambda m, x, *_: m.lstm(x)[0],
    "capacity in order": lambda m, x, *_: route(m, x, lambda assigned: assigned.cumsum(1)),
}
LEAKING = {
    "weak mask": attention(lambda m, s, real: s.masked_fill(HIDDEN, -100)),
    "trainable mask": attention(lambda m, s, real: s.masked_fill(m.mask == 0, -torch.inf)),
    "trainable factor": attention(lambda m, s, real: s + (1 - m.mask) * -1e9),
    "one key too many": attention(lambda m, s, real: s.masked_fill(HIDDEN.triu(2), -1e9)),
    "mask after the softmax": lambda m, x, s, _: (s.softmax(-1) * VISIBLE) @ x,
    "softmax over the queries": lambda m, x, s, _: s.masked_fill(HIDDEN, -1e9).softmax(-2) @ x,
    "hidden NaN": lambda m, x, s, _: (s.masked_fill(HIDDEN, -1e9).softmax(-1) @ m.key(x)).nan_to_num(),
    "sdpa without a mask": lambda m, x, *_: sdpa(x),
    "norm over the sequence": lambda m, x, *_: functional.layer_norm(x, (LENGTH, WIDTH)),
    "centered convolution": lambda m, x, *_: m.convolution(functional.pad(x.mT, (1, 1))).mT,
    "reversed lstm": lambda m, x, *_: m.lstm(x.flip(1))[0].flip(1),
    "shared capacity": lambda m, x, *_: route(m, x, lambda assigned: assigned.sum(1, keepdim=True)),
}


def convert(mix):
    return convert_module(Model(mix), (TOKENS, IS_REAL))


def find_latest(mix):
    return CausalityProof(convert(mix), "x0").find_latest_tokens().max(1)


@pytest.mark.parametrize("name", CAUSAL)
def test_causal_model_is_proved(name):
    assert find_latest(CAUSAL[name]).tolist() == list(range(LENGTH))


@pytest.mark.parametrize("name", LEAKING)
def test_model_that_can_look_ahead_is_not_proved(name):
    assert (find_latest(LEAKING[name]) > np.arange(LENGTH)).any()


@pytest.mark.parametrize("name", ["replaced", "added", "and padding"])
def test_large_weights_do_not_outweigh_a_converted_mask(name):
    own = Model(CAUSAL[name])
    converted, changed = to_torch(*convert(CAUSAL[name])), TOKENS.index_fill(1, torch.tensor(LENGTH - 1), 0)
    with torch.no_grad():
        own.query.weight.zero_()
        own.query.bias.fill_(1e6)
        own.key.bias.fill_(-1e6)
        converted.load_state_dict(own.state_dict())
        is_real = torch.ones_like(TOKENS)
        assert torch.equal(converted(TOKENS, is_real)[:, :-1], converted(changed, is_real)[:, :-1])
        if name == "replaced":
            assert not torch.equal(own(TOKENS, is_real)[:, :-1], own(changed, is_real)[:, :-1])


def test_module_that_attends_through_its_mask_keeps_it():
    model, left_padded = Model(CAUSAL["and padding"]), IS_REAL.flip(1)
    converted = to_torch(*convert_module(model, (TOKENS, left_padded)))
    torch.testing.assert_close(converted(TOKENS, left_padded), model(TOKENS, left_padded))
