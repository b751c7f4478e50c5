"""Opens the decoder of a pinned base with an adapter, in a sandboxed worker or in a client's own process."""

from functools import cache
from pathlib import Path
from typing import Any, Final

from zarathustra.formats.decoder.adapter import parse_adapter
from zarathustra.formats.language_model import PinnedModel
from zarathustra.formats.parameters import get_adapter_rules
from zarathustra.formats.token_budget import CACHE_BYTES
from zarathustra.scoring.bases import get_base_folder
from zarathustra.scoring.decoder.base import Base, open_base
from zarathustra.scoring.decoder.decoder import Decoder
from zarathustra.scoring.decoder.digest import check_decoder
from zarathustra.scoring.decoder.kernels import DecoderKernels
from zarathustra.scoring.decoder.native import load_decoder_kernels

_MAPPED: Final[dict[str, Base]] = {}  # by the digest of the pinned files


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
def load_tested_kernels() -> DecoderKernels[Any]:
    """Return this process's kernels. Raises Retry(SANDBOX_UNAVAILABLE) if they fail the self-test."""
    kernels = load_decoder_kernels(cache_bytes=CACHE_BYTES)
    check_decoder(kernels)
    return kernels
