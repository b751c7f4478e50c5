"""Opens the decoder of a pinned base or of a traced model, in a sandboxed worker or in a client's own process."""

from functools import cache
from pathlib import Path
from typing import Any, Final

from zarathustra.formats.architecture import Architecture
from zarathustra.formats.cached_graph import derive_cached_graph
from zarathustra.formats.decoder.adapter import parse_adapter
from zarathustra.formats.language_model import PinnedModel
from zarathustra.formats.parameters import Tensors, get_adapter_rules, parse_model
from zarathustra.formats.token_budget import CACHE_BYTES
from zarathustra.scoring.bases import get_base_folder
from zarathustra.scoring.decoder.base import Base, open_base
from zarathustra.scoring.decoder.decoder import BatchDecoder, Decoder
from zarathustra.scoring.decoder.digest import check_decoder
from zarathustra.scoring.decoder.graph_network import GraphNetwork
from zarathustra.scoring.decoder.kernels import DecoderKernels
from zarathustra.scoring.decoder.native import load_decoder_kernels
from zarathustra.scoring.decoder.reference import ReferenceKernels
from zarathustra.scoring.float32.native import load_kernels

_MAPPED: Final[dict[str, Base]] = {}  # by the digest of the pinned files


def open_project_decoder(
    architecture: Architecture, parameters: bytes, base: bytes, *, max_length: int
) -> BatchDecoder:
    """Return the decoder for an entry, if the project's evaluator has a budget of tokens. Raises Invalid or Retry."""
    if architecture.language:
        return open_decoder(architecture.language, parameters, max_length=max_length)
    return open_graph_decoder(architecture, parse_model(architecture, base, parameters), max_length=max_length)


def open_graph_decoder(architecture: Architecture, tensors: Tensors, *, max_length: int) -> BatchDecoder:
    """Return the decoder of a traced model. Raises Invalid if its graph allows no cache."""
    graph = derive_cached_graph(architecture)
    network = GraphNetwork(load_tested_kernels(), load_kernels(), graph, tensors, max_length)
    return BatchDecoder(network, vocabulary=graph.vocabulary, max_length=max_length)


def open_decoder(
    model: PinnedModel, parameters: bytes, *, max_length: int, kernels: DecoderKernels[Any] | None = None
) -> Decoder:
    """Return the decoder for a packed adapter. Raises Invalid for a bad adapter, and Retry if the base is missing."""
    adapter = parse_adapter(parameters, get_adapter_rules(model))
    base = _MAPPED.get(model.base.digest) or open_base(get_base_folder().open(model.base))
    return Decoder(kernels or load_tested_kernels(), base, adapter, max_length=max_length)


def map_base(folder: Path) -> None:
    """Map a prepared base that the parent has verified. A worker does this before its sandbox takes all files away."""
    _MAPPED[folder.name] = open_base(folder)


@cache
def load_tested_kernels() -> ReferenceKernels:
    """Return this process's kernels. Raises Retry(SANDBOX_UNAVAILABLE) if they fail the self-test."""
    kernels = load_decoder_kernels(cache_bytes=CACHE_BYTES)
    check_decoder(kernels)
    return kernels
