"""Runs a model with the `exact` engine. Results are bit-identical on every machine and for any batch size."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.exact.grids import TINY_ANCHOR, Array, Namespace, round_to
from zarathustra.formats.architecture import Architecture, Node, compute_last_uses
from zarathustra.formats.evaluators.evaluator import Samples
from zarathustra.formats.parameters import Tensors
from zarathustra.legacy.exact_engine.ops import BUILDERS, Run


@dataclass(frozen=True)
class Step:
    """One node of the graph, ready to run, and the values that can be freed after it."""

    node: Node
    run: Run
    dropped: tuple[str, ...]


class Graph:
    """A model ready to run on the `exact` engine. `xp` is numpy or `array_api_compat.torch`."""

    def __init__(self, architecture: Architecture, tensors: Tensors, xp: Namespace = np) -> None:
        self._architecture = architecture
        self._xp = xp
        last_use = compute_last_uses(architecture.nodes, architecture.outputs)
        self._steps = [
            Step(
                node,
                BUILDERS[node.op](xp, node.arguments, self._get_tensors(node, tensors)),
                tuple(name for name in dict.fromkeys(node.sources) if last_use[name] == index),
            )
            for index, node in enumerate(architecture.nodes)
        ]

    def run(self, samples: Samples) -> dict[str, NDArray[np.float64]]:
        """Compute each output for all samples, flattened to samples × columns. Raises Invalid(NOT_FINITE)."""
        batches = [outputs for _, outputs in self.iter_batches(samples)]
        return {name: np.concatenate([batch[name] for batch in batches]) for name in self._architecture.outputs}

    def iter_batches(self, samples: Samples) -> Iterator[tuple[slice, dict[str, NDArray[np.float64]]]]:
        """Yield each batch's slice of the samples and its outputs, shaped as in `run`. Raises Invalid(NOT_FINITE)."""
        for batch, inputs in self._split_batches(samples):
            values = self._run_steps(inputs, self._steps)
            yield batch, {name: self._flatten_output(values[name]) for name in self._architecture.outputs}

    def iter_deferred_outputs(self, samples: Samples) -> Iterator[tuple[slice, Callable[[slice], NDArray[np.float64]]]]:
        """Run all but the final layer in batches, and yield each batch's sample range and a function for its logits.

        The function applies the final layer to the given positions.

        This avoids holding all logits of a language model at once. Positions are numbered across all samples of the
        batch. The function raises Invalid(NOT_FINITE).
        """
        last = self._steps[-1]
        (source,) = last.node.sources
        for batch, inputs in self._split_batches(samples):
            given = self._run_steps(inputs, self._steps[:-1])[source]
            rows = self._xp.reshape(given, (-1, given.shape[-1]))

            def read(positions: slice, rows: Array = rows) -> NDArray[np.float64]:
                with np.errstate(all="ignore"):
                    return self._flatten_output(last.run(rows[positions]))

            yield batch, read

    def _split_batches(self, samples: Samples) -> Iterator[tuple[slice, dict[str, NDArray[Any]]]]:
        inputs = {item.id: samples[item.id] for item in self._architecture.inputs}
        count, size = len(next(iter(inputs.values()))), self._architecture.batch_size
        for start in range(0, count, size):
            batch = slice(start, min(start + size, count))
            yield batch, {name: values[batch] for name, values in inputs.items()}

    def _run_steps(self, inputs: Mapping[str, NDArray[Any]], steps: Sequence[Step]) -> dict[str, Array]:
        """Run `steps` on a batch, and return the values that have not been freed."""
        with np.errstate(all="ignore"):  # infinity and NaN are detected in the outputs
            values = {name: self._prepare_input(value) for name, value in inputs.items()}
            for step in steps:
                values[step.node.id] = step.run(*(values[source] for source in step.node.sources))
                for name in step.dropped:
                    del values[name]
        return values

    def _prepare_input(self, values: NDArray[Any]) -> Array:
        given = self._xp.asarray(values)
        if values.dtype != np.int64:
            return round_to(given, TINY_ANCHOR)
        if values.min() < 0:
            raise IndexError("an embedding index is negative")  # numpy would count from the end
        return given

    def _flatten_output(self, output: Array) -> NDArray[np.float64]:
        """Flatten an output to samples × columns, and turn -0 into +0, as the sign of a zero sum varies by kernel."""
        columns = self._xp.reshape(output, (output.shape[0], -1)) + 0.0
        finished = np.asarray(self._xp.asarray(columns, device="cpu"))
        if not np.isfinite(finished).all():
            raise Invalid(Reason.NOT_FINITE, "output holds NaN or infinity")
        return finished

    def _get_tensors(self, node: Node, tensors: Tensors) -> dict[str, Array]:
        return {spec.name: self._xp.asarray(tensors[f"{node.owner}.{spec.name}"]) for spec in node.cost.tensors}
