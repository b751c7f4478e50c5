"""Training against a Python evaluator, which has no gradient. Only contributors use this.

The owner's code runs in the same sandbox as on an operator. It scores the model twice on the same test data, with
opposite random perturbations, and the difference estimates the gradient. If the evaluator has a loss for each row, the
outputs are perturbed, which tries a different direction in each row. Otherwise the weights are, as in an evolution
strategy. The model answers every call, so a simulator's feedback is part of the estimate.
"""

import secrets
from collections.abc import Mapping
from itertools import count
from typing import Any, Final, NamedTuple

import numpy as np
import torch
from torch import Tensor
from torch.func import functional_call

from zarathustra.core.errors import Invalid
from zarathustra.formats.score_scale import find_score_scale
from zarathustra.scoring.language.decoders import open_graph_decoder
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.scoring.owner_code.decoder_calls import DecoderCallHandler
from zarathustra.scoring.owner_code.local import LocalEvaluator

OUTPUT_NOISE: Final = 0.3  # relative to the outputs' size; enough to change decisions under a loss of 0 or 1
WEIGHT_NOISE: Final = 0.05
MEASURED_ROUNDS: Final = 4
OUTLIER: Final = 1000  # times the median output


class Call(NamedTuple):
    """One call to the model, and the random directions in which its outputs were then perturbed."""

    inputs: list[Tensor]
    outputs: list[Tensor]
    directions: list[Tensor]

    @property
    def usable_rows(self) -> Tensor:
        """A mask without the rows of diverged episodes, one of which would make the whole gradient NaN."""
        checks = [*(one.isfinite() for one in self.inputs), *(~one.isnan() for one in self.outputs)]
        return torch.stack([one.reshape(len(one), -1).all(1) for one in checks]).all(0)


class OwnerJudge:
    """Turns a project owner's Python evaluator into a training loss for a module from `load_module` or `to_torch`.

    With `is_trusted`, the owner's code runs in this process. The methods raise Invalid if the evaluator fails, and
    Retry if this machine cannot run it.
    """

    def __init__(self, module: Any, evaluator: bytes, data: bytes = b"", *, is_trusted: bool = False) -> None:
        self._module = module
        self._evaluator = LocalEvaluator(module.architecture, evaluator, data, is_trusted=is_trusted)
        self._scale = find_score_scale(evaluator)
        self._keys = [secrets.token_bytes(16) for _ in range(MEASURED_ROUNDS)]
        self._sizes: list[Tensor] | None = None  # of each output's elements; empty if rows have no losses of their own
        self._noise = 1.0

    def measure(self) -> float:
        """Return the mean loss, always on the same test data, so that two results can be compared."""
        return float(np.mean([self._run(key)[0].mean() for key in self._keys]))

    def describe(self, loss: float) -> str:
        """Format a loss as the owner's metric."""
        return f"{scale.name} {scale.best + loss / scale.scale:.6g}" if (scale := self._scale) else f"loss {loss:.6g}"

    def compute_loss(self) -> Tensor:
        """Return the mean loss on fresh samples. Its gradient is a noisy finite-difference estimate."""
        key = secrets.token_bytes(16)
        if not torch.is_grad_enabled():
            return torch.tensor(self._run(key)[0].mean())
        if self._sizes is None:
            self._sizes = self._measure_outputs(*self._run(key))
        for attempt in count():
            try:
                loss, surrogate = self._perturb_outputs(key) if self._sizes else self._perturb_weights(key)
                break
            except Invalid:
                if attempt > 3:
                    raise
                # Noise can make an output impossible, such as a negative variance. Perturbed weights cannot.
                self._noise, self._sizes = self._noise / (1 if self._sizes else 2), []
        return surrogate - surrogate.detach() + loss

    def _perturb_outputs(self, key: bytes) -> tuple[float, Tensor]:
        """Return the loss, and a number whose gradient estimates the loss's."""
        sizes = self._sizes or []
        (higher, first), (lower, second) = (self._run(key, noise=sign * OUTPUT_NOISE) for sign in (1, -1))
        calls = [*first, *second]
        if len(lower) != len(higher) or any(len(call.outputs[0]) != len(higher) for call in calls):
            self._sizes = []
            return self._perturb_weights(key)
        slopes = torch.tensor(higher - lower).float().repeat(len(calls)) / (4 * OUTPUT_NOISE * len(higher))
        inputs = map(torch.cat, zip(*(call.inputs for call in calls), strict=True))
        directions = map(torch.cat, zip(*(call.directions for call in calls), strict=True))
        usable = torch.cat([call.usable_rows for call in calls])
        if not usable.any():
            return self._perturb_weights(key)
        outputs, slopes = self._call(*(one[usable] for one in inputs)), slopes[usable]
        surrogate = torch.zeros(())
        for output, direction, size in zip(outputs, directions, sizes, strict=True):
            along = torch.where(output.isfinite(), output, 0) * direction[usable] / size  # masks have no gradient
            surrogate = surrogate + slopes @ along.reshape(len(slopes), -1).sum(1)
        self._sizes = self._measure_outputs(higher, first) or sizes
        return float(higher.mean() + lower.mean()) / 2, surrogate

    def _perturb_weights(self, key: bytes) -> tuple[float, Tensor]:
        weights = {name: one for name, one in self._module.named_parameters() if one.requires_grad}
        directions, step = {name: torch.randn_like(one) for name, one in weights.items()}, WEIGHT_NOISE * self._noise
        higher, lower = (
            self._run(key, weights={name: one + shift * directions[name] for name, one in weights.items()})[0].mean()
            for shift in (step, -step)
        )
        along = torch.stack([(one * directions[name].conj()).real.sum() for name, one in weights.items()]).sum()
        return float(higher + lower) / 2, along * float(higher - lower) / (2 * step)

    def _run(
        self, key: bytes, *, noise: float = 0.0, weights: Mapping[str, Tensor] | None = None
    ) -> tuple[Array, list[Call]]:
        """Run one round. Return its losses, and its calls to the model."""
        if budget := self._evaluator.token_budget:  # torch would need a pass over the whole text for each new token
            tensors = self._module.compute_tensors(weights or {})
            decoder = open_graph_decoder(self._module.architecture, tensors, max_length=budget.length)
            handler = DecoderCallHandler(decoder, decoder.vocabulary, budget, rounds=1)
            return self._evaluator.compute_losses(key, handler.call), []
        calls, generator = [], torch.Generator().manual_seed(int.from_bytes(key[:7]))

        @torch.no_grad()
        def model(*arrays: Array) -> list[Array]:
            torch.get_num_threads()  # applies `set_num_threads` to the thread that serves the sandbox
            inputs = list(map(torch.tensor, arrays))
            outputs = self._call(*inputs, weights=weights)
            directions = [torch.randn(one.shape, generator=generator) for one in outputs if noise]
            calls.append(Call(inputs, outputs, directions))
            if noise and self._sizes:
                parts = zip(outputs, directions, self._sizes, strict=True)
                outputs = [output + noise * size * direction for output, direction, size in parts]
            return [one.numpy() for one in outputs]

        return self._evaluator.compute_losses(key, model), calls

    def _call(self, *inputs: Tensor, weights: Mapping[str, Tensor] | None = None) -> list[Tensor]:
        outputs = functional_call(self._module, dict(weights), inputs) if weights else self._module(*inputs)
        return list(outputs) if isinstance(outputs, tuple) else [outputs]

    @staticmethod
    def _measure_outputs(losses: Array, calls: list[Call]) -> list[Tensor]:
        """Return the typical size of each output's elements, or nothing unless each row has a loss of its own."""
        outputs = list(map(torch.cat, zip(*(call.outputs for call in calls), strict=True)))
        has_row_losses = np.ptp(losses) > 0 and all(len(call.outputs[0]) == len(losses) for call in calls)
        if not has_row_losses or not all(one.is_floating_point() for one in outputs):
            return []
        sizes = list(map(_compute_typical_size, outputs))
        return [torch.where(size > 0, size, 0.1) for size in sizes]


def _compute_typical_size(output: Tensor) -> Tensor:
    """Return each element's root mean square over the rows, without masks and the outliers of diverging episodes."""
    sizes = torch.where(output.isfinite(), output.abs(), torch.nan)
    median = torch.where(sizes > 0, sizes, torch.nan).nanmedian(0).values
    return torch.where(sizes <= OUTLIER * median, sizes, torch.nan).square().nanmean(0).sqrt()
