"""Finds the family, size and compute cost of models in projects that accept any architecture, from file headers."""

from collections.abc import Sequence
from typing import Final

from services.portal.artefacts import fetch_spec
from services.portal.schemas import ModelSummary
from zarathustra.formats.model_file import read_graph
from zarathustra.formats.ops.float32_prices import RECURRENT_OPS
from zarathustra.formats.tensor_file import MAX_HEADER_BYTES
from zarathustra.store.cid import parse_cid
from zarathustra.store.port import ArtefactSource
from zarathustra.store.unixfs import Walk

LENGTH_BYTES: Final = 8  # a safetensors file starts with the length of its header
# The first family that has one of a graph's ops is the model's.
FAMILIES: Final = {
    "transformer": ("Attention", "SelfAttention"),
    "recurrent network": RECURRENT_OPS,
    "convolutional network": ("Conv", "Conv1d", "Conv2d"),
    "decision trees": ("Trees",),
}


async def fetch_usage(artefacts: ArtefactSource, name: str) -> ModelSummary:
    """Return a model's file size, compute cost per sample, and family.

    `name` is "<architecture CID>/<model CID>". Raises Invalid if a file is malformed, and Retry if it is unavailable.
    """
    architecture_cid, _, model_cid = name.partition("/")
    architecture = (await fetch_spec(artefacts, {"architecture": architecture_cid})).open_architecture
    header, size = await _fetch_header(artefacts, Walk(parse_cid(model_cid), max_bytes=architecture.max_bytes))
    graph = read_graph(architecture, header)
    return ModelSummary(size, architecture.compute_sample_work(graph), find_family([node.op for node in graph.nodes]))


def find_family(ops: Sequence[str]) -> str:
    """Name the kind of model that has these ops; empty if no op gives it away, as for a linear model or an MLP."""
    return next((family for family, typical in FAMILIES.items() if set(typical) & set(ops)), "")


async def _fetch_header(artefacts: ArtefactSource, walk: Walk) -> tuple[bytes, int]:
    """Return enough of a safetensors file to hold its header, and the size of the whole file."""
    start, size, left = b"", 0, [walk.root]
    while left and len(start) < LENGTH_BYTES + min(int.from_bytes(start[:LENGTH_BYTES], "little"), MAX_HEADER_BYTES):
        position = left.pop()
        opened = walk.open(position, await artefacts.fetch_block(position.block_id))
        start, size = start + opened.data, size or opened.size
        left += reversed(opened.children)
    return start, size
