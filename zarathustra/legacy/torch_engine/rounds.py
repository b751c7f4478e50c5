"""Scores a model with PyTorch, using float64, one thread, exact sums and a numerical stability check.

The check (`Guard`) scores the model again with every weight and activation multiplied by 1 ± 2⁻⁴⁶. This does not affect
an honest model's score. A model that amplifies cancellation errors would score differently on each CPU, and is rejected
as unstable. The signs of the noise come from the seed, so nobody can tune a model against them.
"""

from collections.abc import Sequence
from functools import reduce

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import ModelRun
from zarathustra.core.reasons import Reason
from zarathustra.core.sub_seeds import sub_seed
from zarathustra.core.types import Seed
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.evaluator import Evaluator, Samples
from zarathustra.formats.parameters import Tensors
from zarathustra.scoring.metrics import Outputs, Round, join_rounds, score_rounds, validate_stability
from zarathustra.scoring.model import GraphModule, build_with, name_tensors
from zarathustra.scoring.owner_code.answers import Compute
from zarathustra.scoring.rounds import Part, iter_parts, join_samples

NOISE = 2.0**-46  # 128 times float64's rounding error
FACTORS = np.array([1 - NOISE, 1 + NOISE])
NOISE_ROUND = 2**32  # no round of a task has this number
PART = 2**20  # elements perturbed per step, since generating noise takes several times their memory

# Ops that pass on their input, or a part of it.
MOVING_OPS = frozenset({"ReLU", "LeakyReLU", "MaxPool2d", "Flatten", "Reshape", "Transpose", "Slice", "Concat"})

# Ops whose inputs need no extra noise. The first two groups are exact or get noise where terms cancel. The last
# multiplies each input by a weight, which is already noisy.
QUIET_OPS = MOVING_OPS | {"Add", "Sub", "Mul"} | {"Embedding", "PosEmbedding", "Linear", "Conv1d", "Conv2d"}

# Ops that subtract saturated values inside, as a GRU does with 1 − z. Their result can be as small as its own rounding
# error, and noise on the inputs does not move it.
SUBTRACTING_OPS = frozenset({"GELU", "LogSoftmax", "LSTM", "GRU"})


def score_model(
    architecture: Architecture, evaluator: Evaluator, tensors: Tensors, *, seed: Seed, rounds: int
) -> ModelRun:
    """Score a model on all rounds with PyTorch. Raises Invalid with the reason if it cannot be scored.

    The stability check covers all rounds at once, so they cannot be split across workers.
    """
    official = build_official(architecture, tensors)
    guard = Guard(official, seed)
    draw = evaluator.open_task(architecture.inputs, seed, rounds)
    results: list[Round] = []
    shift = 0
    for part in iter_parts(evaluator, draw, range(rounds), most=architecture.batch_size):  # small rounds share a batch
        outputs = run_module(official, part.samples)
        ours = score_rounds(evaluator.goals, outputs, part.targets, rounds=len(part.drawn))
        theirs = guard.score(evaluator, part)
        shift += sum(abs(one.score - noisy.score) for one, noisy in zip(ours, theirs, strict=True))
        results += ours
    validate_stability(shift, rounds)
    return join_rounds(results, evaluator.samples)


def build_official(architecture: Architecture, tensors: Tensors) -> GraphModule:
    """Build the noise-free float64 module that produces the official scores."""
    loaded = {name: torch.from_numpy(values.astype(np.float64)) for name, values in tensors.items()}
    return build_with(architecture, loaded, torch.float64)


def load_model(architecture: Architecture, tensors: Tensors, seed: Seed) -> Compute:
    """Return the function through which a project owner's Python evaluator calls the model.

    The evaluator runs twice: once normally, and once with tiny noise in the model to check its numerical stability. All
    calls within one noisy run get the same noise.
    """
    official = build_official(architecture, tensors)
    guard = Guard(official, seed)
    noisy: GraphModule | None = None  # until this round's first call under noise

    def compute(samples: Samples, is_noisy: bool) -> Outputs:
        nonlocal noisy
        noisy = (noisy or guard.renew()) if is_noisy else None
        return run_module(noisy or official, samples)

    return compute


class Guard:
    """Stability check: a copy of the model with tiny noise, resampled from the seed for each round.

    All samples of a round get the same noise regardless of their batch, so equal values, such as saturated outputs,
    stay equal.
    """

    def __init__(self, official: GraphModule, seed: Seed) -> None:
        self._random = np.random.Generator(
            np.random.Philox(key=int.from_bytes(sub_seed(seed, NOISE_ROUND)[:16], "big"))
        )
        self._original = _flatten_tensors(official)
        self._noisy = torch.empty_like(self._original)
        self._module = build_with(official.architecture, _split_like(self._noisy, official), torch.float64)
        self._module.register_forward_pre_hook(self._rewind_noise)
        shown = _find_noise_free_nodes(official.architecture)
        for node, layer in zip(official.architecture.nodes, self._module.layers, strict=True):
            if node.op not in QUIET_OPS:
                layer.register_forward_pre_hook(self._perturb_inputs)
            if node.op in ("Add", "Sub"):
                layer.register_forward_hook(self._perturb_cancelling_sum)
            if node.op in SUBTRACTING_OPS and node.id not in shown:
                layer.register_forward_hook(self._perturb_output)

    def score(self, evaluator: Evaluator, part: Part) -> list[Round]:
        """Score rounds, each with its own noise. Raises Invalid(UNSTABLE) if the noisy model cannot be scored."""
        try:
            outputs = join_samples([run_module(self.renew(), samples) for samples in part.drawn])
            return score_rounds(evaluator.goals, outputs, part.targets, rounds=len(part.drawn))
        except Invalid as error:
            raise Invalid(Reason.UNSTABLE, "score under noise", cause=error.reason.code) from error

    def renew(self) -> GraphModule:
        """Sample new noise and return the perturbed module."""
        for start in range(0, self._original.numel(), PART):
            original = self._original[start : start + PART]
            torch.mul(original, self._sample_noise(original.shape), out=self._noisy[start : start + PART])
        self._start = self._random.bit_generator.state
        return self._module

    def _rewind_noise(self, *_: object) -> None:
        """Rewind the random generator so that every batch of a round gets the same noise."""
        self._random.bit_generator.state = self._start

    def _perturb_inputs(self, _: nn.Module, inputs: tuple[Tensor, ...]) -> tuple[Tensor, ...]:
        return tuple(value * self._sample_noise(value.shape[1:]) for value in inputs)

    def _perturb_output(self, _module: nn.Module, _inputs: tuple[Tensor, ...], output: Tensor) -> Tensor:
        return output + (self._sample_noise(output.shape[1:]) - 1)

    def _perturb_cancelling_sum(self, _module: nn.Module, inputs: tuple[Tensor, ...], output: Tensor) -> Tensor:
        """Add noise to the output of an addition, but only where its terms nearly cancel.

        Elsewhere it would break ties between saturated values.
        """
        largest = reduce(torch.maximum, (value.abs() for value in inputs))
        noise = largest * (self._sample_noise(output.shape[1:]) - 1)
        return torch.where(2 * output.abs() < largest, output + noise, output)

    def _sample_noise(self, shape: Sequence[int]) -> Tensor:
        noise = FACTORS[self._random.integers(0, 2, tuple(shape), np.int8)]
        return torch.from_numpy(noise).to(self._original.device)


def _find_noise_free_nodes(architecture: Architecture) -> set[str]:
    """Return the nodes whose values reach the metric unchanged, and so get no noise in the stability check.

    Noise in those nodes would only make equal outputs differ.
    """
    shown = set(architecture.outputs)
    for node in reversed(architecture.nodes):
        if node.id in shown and node.op in MOVING_OPS:
            shown.update(node.sources)
    return shown


def _flatten_tensors(module: GraphModule) -> Tensor:
    """Move a module's tensors into one flat tensor and return it. The module keeps views, to avoid a second copy."""
    named = name_tensors(module)
    none = torch.empty(0, dtype=torch.float64, device=module.architecture.engine)
    joined = torch.cat([none, *(tensor.data.flatten() for tensor in named.values())])
    for name, view in _split_like(joined, module).items():
        named[name].data = view
    return joined


def _split_like(joined: Tensor, module: GraphModule) -> dict[str, Tensor]:
    """Split a flat tensor into views with the names and shapes of the module's tensors."""
    views: dict[str, Tensor] = {}
    start = 0
    for name, tensor in name_tensors(module).items():
        views[name] = joined[start : start + tensor.numel()].view(tensor.shape)
        start += tensor.numel()
    return views


def run_module(module: GraphModule, samples: Samples) -> Outputs:
    """Compute each output for all samples, flattened to samples × columns. Raises Invalid(NOT_FINITE)."""
    engine, size = module.architecture.engine, module.architecture.batch_size
    tensors = [torch.from_numpy(samples[item.id]) for item in module.architecture.inputs]
    with torch.inference_mode():
        batches = [
            _forward(module, [tensor[start : start + size].to(engine) for tensor in tensors])
            for start in range(0, tensors[0].shape[0], size)
        ]
    joined = [np.concatenate([tensor.cpu().numpy() for tensor in parts]) for parts in zip(*batches, strict=True)]
    if not all(np.isfinite(output).all() for output in joined):
        raise Invalid(Reason.NOT_FINITE, "output holds NaN or infinity")
    return {
        name: output.reshape(len(output), -1) for name, output in zip(module.architecture.outputs, joined, strict=True)
    }


def _forward(module: GraphModule, inputs: Sequence[Tensor]) -> tuple[Tensor, ...]:
    outputs = module(*inputs)
    return outputs if isinstance(outputs, tuple) else (outputs,)
