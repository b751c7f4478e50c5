"""The published source names the settings that are needed to rebuild a module, and no others."""

import torch
from torch import nn

from zarathustra.authoring.continuous.model_source import find_source


class Block(nn.Linear):
    def __init__(self, **settings):
        super().__init__(2, 2)
        vars(self).update(settings)

    def forward(self, x):
        assert self.log_file
        return getattr(self.scale(super().forward(x)), self.pooling)(-1)

    def scale(self, x):
        return sum(self.activation(self.gain * x + shift) for shift in self.shifts)


def test_source_lists_what_forward_reads_but_no_path_and_no_unused_attribute():
    used = {"gain": 1.7, "shifts": (0, 1), "activation": torch.tanh, "pooling": "mean"}

    source = find_source(nn.Sequential(Block(**used, log_file="/private/log", test_seed=4711)))

    assert source.endswith("# 0 has gain=1.7, shifts=[0, 1], activation=tanh, pooling='mean'\n")
    assert "private" not in source
    assert "4711" not in source


def test_source_lists_the_settings_in_options_closures_and_torchs_attention():
    class Encoder(nn.Module):
        def __init__(self, temperature):
            super().__init__()
            self.layer = nn.TransformerEncoderLayer(8, 4, 8, activation="gelu", norm_first=True)
            self.options, self.cool = {"skip": 0.4, "password": "private"}, lambda x: x / temperature

        def forward(self, x):
            return self.cool(self.layer(x)) + self.options["skip"] * x

    source = find_source(Encoder(2.5))

    for setting in ("options.skip=0.4", "cool.temperature=2.5", "num_heads=4", "activation=gelu", "norm_first=True"):
        assert setting in source
    assert "private" not in source
