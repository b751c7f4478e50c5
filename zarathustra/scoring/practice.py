"""Gradient estimation for training against a non-differentiable Python evaluator. Only contributors use this.

The owner's code runs in the same sandbox as on an operator. It computes the losses once for the model's outputs, and
again for randomly perturbed outputs. The finite differences estimate the gradient of the outputs, which PyTorch
backpropagates.
"""

import asyncio
import secrets
from collections.abc import Sequence

import numpy as np
import torch
from numpy.typing import NDArray
from torch import Tensor

from zarathustra.core.promotion import MIN_ROUNDS
from zarathustra.formats.python_evaluator import parse_python_evaluator
from zarathustra.scoring.metrics import MICRO, NANO
from zarathustra.scoring.model import GraphModule
from zarathustra.scoring.owner_code.arrays import encode_arrays, parse_arrays
from zarathustra.scoring.owner_code.messages import Deal, Kind, RoundJob
from zarathustra.scoring.owner_code.runner import OwnerCode

PAIRS = 4  # perturbation pairs per loss; more give a better gradient but take longer
STEP = 0.01  # perturbation size, relative to the outputs' standard deviation

Array = NDArray[np.float64]


class OwnerJudge:
    """Turns a project owner's Python evaluator into a training loss for a PyTorch module.

    Its methods raise Invalid if the evaluator fails, and Retry if this machine cannot finish running it.
    """

    def __init__(self, module: GraphModule, evaluator: bytes, data: bytes = b"") -> None:
        self._module = module
        self._declared = parse_python_evaluator(evaluator, module.architecture.engine)
        self._source = evaluator
        self._data = data
        self._loop = asyncio.new_event_loop()
        self._code = OwnerCode()

    def compute_loss(self) -> Tensor:
        """Return the mean loss on fresh samples. Its gradient is a noisy finite-difference estimate."""
        return self._loop.run_until_complete(self._compute_loss())

    async def _compute_loss(self) -> Tensor:
        key, outputs = secrets.token_bytes(16), list[Tensor]()
        losses = await self._run_evaluator(key, outputs, ())
        if not torch.is_grad_enabled():
            return torch.tensor(losses.mean())
        aim = torch.zeros(())
        for _ in range(PAIRS):
            signs = [np.where(np.random.default_rng().random(one.shape) < 0.5, -1.0, 1.0) for one in outputs]
            steps = [STEP * (float(one.detach().std()) + STEP) * sign for one, sign in zip(outputs, signs, strict=True)]
            higher = await self._run_evaluator(key, outputs, steps)
            lower = await self._run_evaluator(key, outputs, [-step for step in steps])
            for output, step in zip(outputs, steps, strict=True):
                slope = _broadcast_losses((higher - lower) / 2, output) / step / PAIRS / losses.size
                aim = aim + (output * torch.from_numpy(slope).to(output)).sum()
        return aim - aim.detach() + float(losses.mean())

    async def _run_evaluator(self, key: bytes, outputs: list[Tensor], steps: Sequence[Array]) -> Array:
        """Run the evaluator and return per-sample losses, or one total.

        Without `steps`, the model runs and its outputs are recorded in `outputs`. With `steps`, the recorded outputs
        are replayed with these perturbations.
        """
        calls = iter(range(len(steps)))

        async def answer(call: bytes) -> bytes:
            if steps:
                place = next(calls)
                found = outputs[place].detach().numpy() + steps[place]
            else:
                outputs.append(self._run_model(call))
                found = outputs[-1].detach().numpy()
            return encode_arrays(bytes([Kind.OUTPUT]), [found.astype(np.float64)])

        job = RoundJob(
            key=key,
            samples=self._declared.samples,
            loss_range=self._declared.loss_range,
            source=self._source,
            data=self._data if self._declared.has_data else b"",
            deal=Deal(key, 0, MIN_ROUNDS),
        )
        scored, _ = await self._code.run_round(job, answer)
        if scored.losses is None:
            return np.array([-scored.score / MICRO])
        return scored.losses / NANO

    def _run_model(self, call: bytes) -> Tensor:
        inputs = [torch.from_numpy(array.copy()) for array in parse_arrays(call, 2)]
        output: Tensor | tuple[Tensor, ...] = self._module(
            *(one if one.dtype == torch.int64 else one.float() for one in inputs)
        )
        if isinstance(output, tuple):
            raise NotImplementedError("write a loss of your own: this model has several outputs")
        return output


def _broadcast_losses(losses: Array, output: Tensor) -> Array:
    """Shape the losses to broadcast against `output`. If there is not one per row, use their sum for every row."""
    if losses.size == len(output):
        return losses.reshape(-1, *[1] * (output.dim() - 1))
    return np.full([1] * output.dim(), losses.sum())
