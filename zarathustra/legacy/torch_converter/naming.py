"""Names a converted model's nodes so that the original module's checkpoints can later be mapped onto them."""

from collections.abc import Iterator, Set
from itertools import count
from typing import Final

import numpy as np
from torch import nn

from zarathustra.files.checkpoints import (
    ATTENTION,
    COMPUTED,
    FIRST_ROWS,
    TRANSPOSED,
    TRANSPOSED_ATTENTION,
    Checkpoint,
)
from zarathustra.formats.architecture import Architecture, Node
from zarathustra.formats.parameters import Tensors
from zarathustra.legacy.torch_converter.draft import build_id

MAX_ID: Final = 63  # characters, before a leading underscore
RULES: Final = {
    "Linear": ("", TRANSPOSED),
    "Embedding": ("", TRANSPOSED),
    "PosEmbedding": ("", FIRST_ROWS),
    "SelfAttention": (ATTENTION, TRANSPOSED_ATTENTION),
}


def choose_ids(architecture: Architecture, tensors: Tensors, module: nn.Module) -> dict[str, str]:
    """Choose an id for each node with weights, which encodes where those weights are in the module's state dict.

    An id is chosen only if looking it up in the module's own state dict reproduces the node's tensors.
    """
    state = {name: one.numpy() for name, one in module.state_dict().items() if hasattr(one, "numpy")}
    checkpoint = Checkpoint(state)
    taken = {one.id for one in architecture.nodes} | {one.id for one in architecture.inputs}
    chosen: dict[str, str] = {}
    for node in architecture.nodes:
        if node.cost.tensors:
            own = {spec.name: tensors[f"{node.owner}.{spec.name}"] for spec in node.cost.tensors}
            taken.remove(node.id)
            chosen[node.id] = _choose_id(node, own, checkpoint, taken)
            taken.add(chosen[node.id])
    return chosen


def _choose_id(node: Node, tensors: Tensors, checkpoint: Checkpoint, taken: Set[str]) -> str:
    for layer in _iter_layers(node, tensors, checkpoint):
        candidates = (build_id(layer + suffix, MAX_ID) for suffix in RULES.get(node.op, ("",)))
        fitting = [
            one for one in candidates if one not in taken and _reproduces_tensors(checkpoint, one, node, tensors)
        ]
        # A frozen symmetric matrix, such as zeros, does not show whether it was transposed.
        is_ambiguous = len(fitting) > 1 and node.op != "PosEmbedding" and next(iter(tensors.values())).size > 1
        if fitting and not is_ambiguous:
            return fitting[0]
    numbered = (build_id(f"{node.id}{number or ''}{COMPUTED}", MAX_ID) for number in count())
    return next(one for one in numbered if one not in taken)


def _iter_layers(node: Node, tensors: Tensors, checkpoint: Checkpoint) -> Iterator[str]:
    """Yield the names of the layers that a node's weights may come from: the traced layer, then look-alikes."""
    yield node.id
    if "weight" in tensors:
        for name, values in checkpoint.arrays.items():
            if name.endswith(".weight") and values.size and values.flat[0] == tensors["weight"].flat[0]:
                yield name.removesuffix(".weight")


def _reproduces_tensors(checkpoint: Checkpoint, node_id: str, node: Node, tensors: Tensors) -> bool:
    found = checkpoint.restore(node_id, node)
    if found is None:
        return False
    return all(np.allclose(found[0][name], values, rtol=1e-6, atol=1e-12) for name, values in tensors.items())
