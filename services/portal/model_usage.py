"""Measures the size and compute cost of models in projects that accept any architecture, from file headers alone."""

from typing import Final

from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES
from zarathustra.formats.model_file import Usage, read_graph
from zarathustra.formats.open_architecture import parse_open_architecture
from zarathustra.formats.tensor_file import MAX_HEADER_BYTES
from zarathustra.store.cid import parse_cid
from zarathustra.store.port import ArtefactSource
from zarathustra.store.unixfs import Walk

LENGTH_BYTES: Final = 8  # a safetensors file starts with the length of its header


async def fetch_usage(artefacts: ArtefactSource, name: str) -> Usage:
    """Return a model's file size and compute cost per sample, each with the project's limit.

    `name` is "<architecture CID>/<model CID>". Raises Invalid if a file is malformed, and Retry if it is unavailable.
    """
    architecture_cid, _, model_cid = name.partition("/")
    architecture = parse_open_architecture(await artefacts.fetch(architecture_cid, max_bytes=MAX_ARCHITECTURE_BYTES))
    header, size = await _fetch_header(artefacts, Walk(parse_cid(model_cid), max_bytes=architecture.max_bytes))
    work = architecture.compute_sample_work(read_graph(architecture, header))
    return Usage(size, architecture.max_bytes, work, architecture.max_work)


async def _fetch_header(artefacts: ArtefactSource, walk: Walk) -> tuple[bytes, int]:
    """Return enough of a safetensors file to hold its header, and the size of the whole file."""
    start, size, left = b"", 0, [walk.root]
    while left and len(start) < LENGTH_BYTES + min(int.from_bytes(start[:LENGTH_BYTES], "little"), MAX_HEADER_BYTES):
        position = left.pop()
        opened = walk.open(position, await artefacts.fetch_block(position.block_id))
        start, size = start + opened.data, size or opened.size
        left += reversed(opened.children)
    return start, size
