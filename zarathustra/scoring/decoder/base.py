"""A prepared base: one safetensors file with a model's weights in the layout of `Matrix`, which workers map and share.

Each matrix keeps the checkpoint's precision. The same checkpoint gives the same bytes on every machine.
"""

import json
import mmap
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from math import prod
from pathlib import Path
from typing import Any, BinaryIO, Final, cast

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.decoder.config import ATTENTION_PROJECTIONS, MLP_PROJECTIONS, DecoderConfig, parse_config
from zarathustra.formats.float_types import DTYPES, upcast_to_float32
from zarathustra.formats.parameters import Tensors
from zarathustra.formats.strict_json import expect_object, parse_object
from zarathustra.formats.tensor_file import (
    LENGTH_BYTES,
    MAX_HEADER_BYTES,
    Shape,
    find_shapes,
    read_metadata,
    read_tensors,
)
from zarathustra.scoring.decoder.matrix import PANEL, Matrix, count_panels, pack_panels
from zarathustra.scoring.float32.reference import Array, flush

LAYOUT: Final = "decoder-base/1"  # a file in another layout must be prepared again
WEIGHTS_FILE: Final = "weights.prepared"
ALIGNMENT: Final = 4096  # of the first tensor; matrices come first, so each starts at a cache line
CHUNK_WEIGHTS: Final = 2**22  # converted at once
EMBEDDING: Final = "model.embed_tokens"
HEAD: Final = "lm_head"
# Projections of the same input are stacked into one matrix, which changes no bit.
STACKS: Final[Mapping[str, Sequence[str]]] = {
    "qkv": ATTENTION_PROJECTIONS[:3],
    "attention_output": ATTENTION_PROJECTIONS[3:],
    "gate_up": MLP_PROJECTIONS[:2],
    "down": MLP_PROJECTIONS[2:],
}

_DTYPE_NAMES: Final = {dtype: name for name, dtype in DTYPES.items()}


@dataclass(frozen=True, eq=False)
class Base:
    """A mapped base. Matrices have names like `model.layers.0.qkv`, and norms like `model.norm`."""

    config: DecoderConfig
    matrices: Mapping[str, Matrix]
    norms: Mapping[str, Array]


@dataclass(frozen=True)
class _Stack:
    """A tensor of the prepared file, as the checkpoint's tensors that it concatenates, with their shapes."""

    parts: Mapping[str, Shape]

    @property
    def outputs(self) -> int:
        return sum(shape[0] for shape in self.parts.values())

    @property
    def shape(self) -> Shape:
        terms = next(iter(self.parts.values()))[1:]
        return (count_panels(self.outputs), *terms, PANEL) if terms else (self.outputs,)


def prepare_weights(source: Path, target: Path, on_progress: Callable[[int, int], object] | None = None) -> None:
    """Write WEIGHTS_FILE into the folder `target`, from the `config.json` and safetensors files in `source`.

    `on_progress` gets the bytes written so far, and their total. Raises Invalid if the model is not supported, or its
    tensors do not match its config.
    """
    config_file = (source / "config.json").read_bytes()
    config, tensors = parse_config(config_file), _map_checkpoint(source)
    stacks = _list_stacks(config)
    _validate_checkpoint(config, stacks, tensors)
    dtypes = {name: _choose_dtype(stack, tensors) for name, stack in stacks.items()}
    header, total = _encode_header(config_file, stacks, dtypes)
    with (target / WEIGHTS_FILE).open("wb") as file:
        file.write(header)
        for name, stack in stacks.items():
            for chunk in _convert(name, [tensors[part] for part in stack.parts], dtypes[name]):
                file.write(chunk.data)
                if on_progress:
                    on_progress(file.tell(), total)


def open_base(folder: Path) -> Base:
    """Map the base that `prepare_weights` wrote into a folder."""
    with (folder / WEIGHTS_FILE).open("rb") as file:
        return map_base(file)


def map_base(file: BinaryIO | int) -> Base:
    """Map a prepared file or its descriptor read-only. It may be closed afterwards.

    Raises Invalid if the layout is wrong. This reads no weights, so only a hash of the file reveals damage to them.
    """
    raw = _map(file if isinstance(file, int) else file.fileno())
    metadata = read_metadata(raw)
    if metadata.get("format") != LAYOUT:
        raise Invalid(Reason.BAD_DATA, f"the prepared base is not in the layout {LAYOUT}: prepare it again")
    config = parse_config(metadata.get("config", "").encode())

    return assemble_base(config, read_tensors(raw, list_prepared_shapes(config), DTYPES))


def assemble_base(config: DecoderConfig, tensors: Tensors) -> Base:
    """Return the base that has the tensors of a prepared file."""
    matrices, norms = {}, {}
    for name, stack in _list_stacks(config).items():
        module, _, kind = name.rpartition(".")
        if len(stack.shape) > 1:
            matrices[module] = Matrix(tensors[name], stack.outputs, tensors.get(f"{module}.bias"))
        elif kind == "weight":
            norms[module] = tensors[name]
    return Base(config, {HEAD: matrices[EMBEDDING], **matrices}, norms)


def list_prepared_shapes(config: DecoderConfig) -> dict[str, Shape]:
    return {name: stack.shape for name, stack in _list_stacks(config).items()}


def _list_stacks(config: DecoderConfig) -> dict[str, _Stack]:
    """Return the tensors of a prepared file by name, in the file's order."""
    tables = (EMBEDDING,) if config.has_tied_embeddings else (EMBEDDING, HEAD)
    kept: dict[str, Shape] = {f"{name}.weight": (config.vocabulary, config.hidden_size) for name in tables}
    kept["model.norm.weight"] = (config.hidden_size,)
    norms = dict.fromkeys(("input_layernorm", "post_attention_layernorm"), config.hidden_size)
    if config.has_head_norms:
        norms |= dict.fromkeys(("self_attn.q_norm", "self_attn.k_norm"), config.head_size)
    stacks, shapes = {}, config.projections
    for layer in (f"model.layers.{number}" for number in range(config.layers)):
        kept |= {f"{layer}.{name}.weight": (size,) for name, size in norms.items()}
        for name, parts in STACKS.items():
            stacks[f"{layer}.{name}.weight"] = _Stack({f"{layer}.{part}.weight": shapes[part] for part in parts})
            if parts[0] in config.biased_projections:
                stacks[f"{layer}.{name}.bias"] = _Stack({f"{layer}.{part}.bias": shapes[part][:1] for part in parts})
    stacks |= {name: _Stack({name: shape}) for name, shape in kept.items()}
    return dict(sorted(stacks.items(), key=lambda item: -len(item[1].shape)))


def _map(descriptor: int) -> bytes:
    try:
        return cast(bytes, mmap.mmap(descriptor, 0, access=mmap.ACCESS_READ))
    except ValueError as error:
        raise Invalid(Reason.BAD_HEADER, "a file of the base's weights is empty") from error


def _map_checkpoint(folder: Path) -> Tensors:
    """Map the tensors of the files that transformers would load."""
    tensors: Tensors = {}
    for name in list_shards(folder):
        if not (folder / name).is_file():
            raise Invalid(Reason.BAD_DATA, f"the base has no {name}")
        with (folder / name).open("rb") as file:
            raw = _map(file.fileno())
        tensors |= read_tensors(raw, find_shapes(raw), DTYPES)
    return tensors


def list_shards(folder: Path) -> list[str]:
    """Return the names of the files from which transformers would load a model's weights."""
    single, index = folder / "model.safetensors", folder / "model.safetensors.index.json"
    if single.exists() or not index.exists():
        return [single.name]
    shards = expect_object(parse_object(index.read_bytes(), max_bytes=MAX_HEADER_BYTES).get("weight_map"), "weight_map")
    return sorted({Path(str(name)).name for name in shards.values()})


def _validate_checkpoint(config: DecoderConfig, stacks: Mapping[str, _Stack], tensors: Tensors) -> None:
    for name, shape in (part for stack in stacks.values() for part in stack.parts.items()):
        if name not in tensors or tensors[name].shape != shape:
            raise Invalid(Reason.BAD_SHAPE, f"the base's config.json needs a tensor {name} of the shape {shape}")
    embedding = tensors[f"{EMBEDDING}.weight"]
    head = tensors.get(f"{HEAD}.weight", embedding)
    if config.has_tied_embeddings and head is not embedding and not np.array_equal(head, embedding):
        raise Invalid(Reason.BAD_DATA, "the base has tie_word_embeddings = true, but lm_head has other weights")


def _choose_dtype(stack: _Stack, tensors: Tensors) -> np.dtype[Any]:
    dtypes = {tensors[part].dtype for part in stack.parts}
    return dtypes.pop() if len(dtypes) == 1 and len(stack.shape) > 1 else DTYPES["F32"]


def _encode_header(
    config_file: bytes, stacks: Mapping[str, _Stack], dtypes: Mapping[str, np.dtype[Any]]
) -> tuple[bytes, int]:
    """Return the start of the file, and the size of the whole file."""
    header: dict[str, object] = {"__metadata__": {"format": LAYOUT, "config": config_file.decode()}}
    end = 0
    for name, stack in stacks.items():
        start, end = end, end + prod(stack.shape) * dtypes[name].itemsize
        header[name] = {"dtype": _DTYPE_NAMES[dtypes[name]], "shape": stack.shape, "data_offsets": (start, end)}
    text = json.dumps(header, separators=(",", ":")).encode()
    text += b" " * (-(LENGTH_BYTES + len(text)) % ALIGNMENT)
    return len(text).to_bytes(LENGTH_BYTES, "little") + text, LENGTH_BYTES + len(text) + end


def _convert(name: str, parts: Sequence[NDArray[Any]], dtype: np.dtype[Any]) -> Iterator[NDArray[Any]]:
    """Yield a tensor of the prepared file, a few panels at a time."""
    step = PANEL * max(1, CHUNK_WEIGHTS // (PANEL * parts[0][0].size))
    offsets = np.cumsum([0, *map(len, parts)])
    for start in range(0, offsets[-1], step):
        bounds = np.maximum(np.array([start, start + step]) - offsets[:-1, None], 0)
        pieces = [part[first:end] for part, (first, end) in zip(parts, bounds, strict=True)]
        chunk = np.concatenate([piece if piece.dtype == dtype else upcast_to_float32(piece) for piece in pieces])
        if not np.isfinite(upcast_to_float32(chunk)).all():
            raise Invalid(Reason.NOT_FINITE, f"the base has a NaN or an infinity in {name}")
        yield pack_panels(chunk) if chunk.ndim > 1 else flush(chunk)
