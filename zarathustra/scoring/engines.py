"""Selects the deterministic engine that an architecture names, and builds its inference graph."""

from collections.abc import Iterator
from functools import partial
from math import prod
from typing import TypeAlias

import numpy as np

from zarathustra.formats.architecture import Architecture
from zarathustra.formats.evaluators.evaluator import Samples
from zarathustra.formats.parameters import Tensors
from zarathustra.legacy.exact_engine.graph import Graph as ExactGraph
from zarathustra.scoring.float32.graph import Graph as Float32Graph
from zarathustra.scoring.float32.reference import Array
from zarathustra.scoring.language.chats import ChatGraph
from zarathustra.scoring.next_token import (
    Columns,
    average_losses,
    compute_losses_in_blocks,
    compute_sequence_losses,
    find_vocabulary,
)

Graph: TypeAlias = Float32Graph | ExactGraph | ChatGraph


class BoundedGraph(Float32Graph):
    """Graph for open-architecture models. Replaces NaN outputs with 0 and clips the rest, so scoring cannot fail."""

    def compute(self, samples: Samples) -> dict[str, Array]:
        bounds = np.array(self._architecture.output_bounds, np.float32)
        outputs = zip(super().compute(samples).items(), bounds, strict=True)
        return {name: np.nan_to_num(values).clip(-bound, bound) for (name, values), bound in outputs}


def build_graph(architecture: Architecture, tensors: Tensors) -> Graph:
    """Build a runnable model from its architecture and weights, on a deterministic inference engine.

    Architectures that name a PyTorch engine (`cpu` or `cuda`) run on the `exact` engine instead.
    """
    if architecture.language:
        return ChatGraph(architecture.language, tensors)
    if architecture.output_bounds:
        return BoundedGraph(architecture, tensors)
    if architecture.engine_spec.is_legacy:
        return ExactGraph(architecture, tensors)
    return Float32Graph(architecture, tensors)


def iter_sequence_losses(
    architecture: Architecture, graph: Graph, samples: Samples, targets: Columns, *, clips: bool = True
) -> Iterator[Columns]:
    """Run a language model (its only output is logits), and yield the per-sequence losses of each batch.

    Raises Invalid if the shapes do not match, a target is not a token id, or an output is not finite.
    """
    shape = architecture.output_shapes[0]
    if isinstance(graph, Float32Graph) and not architecture.output_bounds:  # this path would not clip the logits
        vocabulary = find_vocabulary((len(next(iter(samples.values()))), prod(shape)), targets)
        for batch, lose in graph.iter_token_losses(samples, vocabulary):
            yield average_losses(lose, vocabulary, targets[batch], clips=clips)
    elif isinstance(graph, ExactGraph) and architecture.has_lazy_logits:
        for batch, read in graph.iter_deferred_outputs(samples):
            yield average_losses(
                partial(compute_losses_in_blocks, read, shape[1]), shape[1], targets[batch], clips=clips
            )
    else:
        for batch, outputs in graph.iter_batches(samples):
            with np.errstate(over="ignore"):
                losses = compute_sequence_losses(outputs[architecture.outputs[0]], targets[batch], clips=clips)
            yield losses
