"""Checks a conversion: the operators' engine must give the original module's outputs on varied inputs."""

from collections.abc import Sequence
from typing import Final

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.converters.torch_utils import flatten_outputs
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.parameters import Tensors
from zarathustra.scoring.engines import build_graph

SAMPLES: Final = 3  # per batch; more than one, to detect a module that mixes samples
BATCHES: Final = 4  # for a cheap model; others get one
CHEAP_FLOPS: Final = 10**8  # per sample
# The allowed error is this fraction of the outputs' spread across inputs, plus float32 rounding error.
TOLERANCE: Final = 5e-4
ROUNDING: Final = 1e-5


def verify(architecture: Architecture, tensors: Tensors, module: nn.Module, examples: Sequence[Tensor]) -> None:
    """Raise Invalid(BAD_SHAPE) unless the architecture with these tensors computes what `module` does.

    The example alone proves nothing: for zeros, or for a padding token, very different models give the same output.
    """
    probes = _build_test_inputs(architecture, examples)
    batches = [flatten_outputs(module(*(one.clone() for one in batch))) for batch in _split_into_batches(probes)]
    samples = {
        item.id: (one if item.is_integer else one.double()).numpy()
        for item, one in zip(architecture.inputs, probes, strict=True)
    }
    expected = [torch.cat([one.reshape(SAMPLES, -1) for one in parts]).numpy() for parts in zip(*batches, strict=True)]
    limits = [TOLERANCE * np.ptp(one, axis=0).max() / 2 + ROUNDING * np.abs(one).max() for one in expected]
    for rows, outputs in build_graph(architecture, tensors).iter_batches(samples):
        for ours, theirs, limit in zip(outputs.values(), expected, limits, strict=True):
            difference = float(np.abs(ours - theirs[rows]).max())
            if not difference <= limit:
                message = "the converted module computes something else"
                raise Invalid(Reason.BAD_SHAPE, message, difference=f"{difference:.3g}", allowed=f"{limit:.3g}")


def _build_test_inputs(architecture: Architecture, examples: Sequence[Tensor]) -> list[Tensor]:
    """Return test inputs: the example, followed by random tokens or by the example with increasing noise."""
    generator = torch.Generator().manual_seed(0)
    count = SAMPLES * (BATCHES if architecture.flops < CHEAP_FLOPS else 1) - 1
    probes = []
    for item, example in zip(architecture.inputs, examples, strict=True):
        first = example[:1]
        if item.is_integer:
            others = torch.randint(architecture.count_rows(item.id), (count, *item.shape), generator=generator)
        else:
            scales = (float(first.square().mean().sqrt()) or 1.0) * torch.linspace(0.5, 3, count)
            noise = torch.randn((count, *item.shape), generator=generator)
            others = first + noise * scales.reshape(-1, *[1] * len(item.shape))
        probes.append(torch.cat([first, others]))
    return probes


def _split_into_batches(probes: Sequence[Tensor]) -> list[tuple[Tensor, ...]]:
    return list(zip(*(torch.split(one, SAMPLES) for one in probes), strict=True))
