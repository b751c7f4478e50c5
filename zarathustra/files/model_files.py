"""Reads the tensors of a model file: safetensors, a torch file, a NumPy archive, or an index of shards."""

import json
import os
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from io import BytesIO
from math import prod
from pathlib import Path
from shlex import quote
from typing import Any, Final, Self
from zipfile import BadZipFile, ZipFile

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.arrays import MAX_UNMAPPED_BYTES, decode_arrays, is_safetensors
from zarathustra.files.model_copies import AVERAGE
from zarathustra.files.model_parts import is_tensor
from zarathustra.files.npz import read_npz
from zarathustra.files.reading import describe_content, read_file, translate_read_errors
from zarathustra.files.saved_folders import find_weights_file
from zarathustra.files.torch_files import ADVICE, PICKLE, Embedded, StoredTensor, read_torch_archive
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES

ZIP: Final = b"PK\x03\x04"
HEAD_BYTES: Final = 4096
MAX_INDEX_BYTES: Final = 1024 * 1024  # the index file of a sharded model
WEIGHTS_SUFFIXES: Final = (".safetensors", ".bin", ".pt", ".pth", ".ckpt", ".pkl", ".npz")
# Accelerate's names for a second model, and for an object that is registered for checkpointing, such as an average.
EXTRA_STATE: Final = re.compile(r"((pytorch_)?model|custom_checkpoint)_\d+")
PLAIN_PICKLE: Final = (
    "the file is a plain pickle, as from `pickle.dump` or PyTorch before 1.6, which cannot be read safely; if you "
    f"trust it, load it yourself, and {ADVICE}"
)


@dataclass(frozen=True)
class SavedModel:
    """A model file on disk or in memory. Of a zip archive on disk, `content` is only the start."""

    content: bytes
    path: Path | None = None

    @classmethod
    def open(cls, path: Path) -> Self:
        """Open a file, or the weights in a saved folder. Raises Invalid if it is unreadable or too large."""
        path = find_weights_file(path)
        _require_single_model(path)
        head = read_head(path)
        if head.startswith(ZIP):
            return cls(head, path)
        # Safetensors may hold more than the weights, which are limited later.
        return cls(
            read_file(path, max_bytes=MAX_UNMAPPED_BYTES if is_safetensors(head) else MAX_PARAMETERS_BYTES), path
        )

    def read_beside(self, name: str) -> bytes:
        """Return a small file of the same folder, or nothing for a model in memory."""
        return read_file(self.path.with_name(name), max_bytes=MAX_INDEX_BYTES) if self.path else b""

    def read_tensors(self) -> Mapping[Any, Any]:
        """Return the file as a mapping, which may be nested and may hold more than tensors. Raises Invalid."""
        if is_safetensors(self.content):
            return decode_arrays(self.content)
        if self.content.startswith(ZIP):
            with translate_read_errors("the model", reason=Reason.BAD_HEADER):
                return self._read_archive()
        if self.content.startswith(b"\x80"):
            raise Invalid(Reason.BAD_HEADER, PLAIN_PICKLE)
        if self._is_index and self.path:
            return self._read_shards(self.path)
        raise Invalid(Reason.BAD_HEADER, f"found {describe_content(self.content)}, expected a model; {ADVICE}")

    @property
    def _is_index(self) -> bool:
        is_tensors = is_safetensors(self.content) or self.content.startswith(ZIP)
        return not is_tensors and b'"weight_map"' in self.content[:MAX_INDEX_BYTES]

    def _read_archive(self) -> Mapping[Any, Any]:
        file_bytes = self.path.stat().st_size if self.path else len(self.content)
        try:
            archive = ZipFile(self.path or BytesIO(self.content))
        except BadZipFile as error:
            raise Invalid(
                Reason.BAD_HEADER, "the archive is damaged: download or save it again", cause=error
            ) from error
        if any(name.endswith(PICKLE) for name in archive.namelist()):
            found = read_torch_archive(archive, file_bytes)
            return dict(enumerate(found)) if isinstance(found, list) else found if isinstance(found, dict) else {}
        with archive:
            if not all(name.endswith(".npy") for name in archive.namelist()):
                raise Invalid(Reason.BAD_HEADER, "found a zip archive: unpack it, and name the model in it")
        with self.path.open("rb") if self.path else BytesIO(self.content) as file:
            arrays = read_npz(file, file_bytes, reason=Reason.BAD_HEADER)
        # The cap on memory also applies to their conversion, in which a byte becomes a float.
        return {
            name: StoredTensor(array.shape, array.dtype.name, name, file_bytes, array.view)
            for name, array in arrays.items()
            if is_tensor(array)
        }

    def _read_shards(self, index: Path) -> Mapping[Any, Any]:
        try:
            names = sorted({Path(name).name for name in json.loads(self.content)["weight_map"].values()})
        except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
            raise Invalid(Reason.BAD_HEADER, "the index of the sharded model has no weight_map") from error
        tensors: dict[Any, Any] = {}
        total_bytes = 0  # at 16 bits for each weight
        for name in names:
            shard = self.open(index.parent / name)
            if shard._is_index:
                raise Invalid(Reason.BAD_HEADER, "the index of the sharded model lists another index", name=name)
            found = shard.read_tensors()
            total_bytes += sum(2 * prod(tensor.shape) for tensor in found.values() if is_tensor(tensor))
            if total_bytes > MAX_PARAMETERS_BYTES:
                raise Invalid(Reason.OVERSIZE, "the model's shards are too large in total", limit=MAX_PARAMETERS_BYTES)
            tensors |= found
        return tensors


def read_head(path: Path) -> bytes:
    """Return the start of a file, which shows its type, or nothing if it cannot be read."""
    with suppress(OSError, ValueError):
        if path.is_file():
            with path.open("rb") as file:
                return file.read(HEAD_BYTES)
    return b""


def read_other_files(folder: Path) -> dict[str, Embedded]:
    """Return the files beside a saved folder's weights that may hold a second model, by their names without suffix."""
    if not os.path.isdir(folder):
        return {}
    others = {}
    for path in sorted(folder.iterdir()):
        if EXTRA_STATE.fullmatch(path.stem) or AVERAGE.search(path.stem):
            head = read_head(file := find_weights_file(path))
            if file.suffix in WEIGHTS_SUFFIXES and (head.startswith(ZIP) or is_safetensors(head)):
                others[path.stem] = Embedded(SavedModel.open(file).read_tensors())
    return others


def _require_single_model(path: Path) -> None:
    """Raise Invalid with a remedy for a distributed checkpoint, and for any other folder."""
    folder = path.parent if path.suffix == ".distcp" or path.name == ".metadata" else path
    if not os.path.isdir(folder):
        return
    shard = next(folder.glob("*.distcp"), None) or min(folder.glob("[!o]*/*.distcp"), default=None)  # not `optimizer_0`
    if shard:
        command = (
            f"python -m torch.distributed.checkpoint.format_utils dcp_to_torch {quote(str(shard.parent))} model.pt"
        )
        why = f"this is a distributed checkpoint. Convert it with `{command}`, and pass model.pt"
    elif (folder / "zero_to_fp32.py").exists():
        command = f"python {quote(str(folder / 'zero_to_fp32.py'))} {quote(str(folder))} converted"
        why = f"this is a DeepSpeed checkpoint. Convert it with `{command}`, and pass the folder `converted`"
    elif files := sorted(
        str(file) for file in (*folder.glob("*"), *folder.glob("*/*")) if file.suffix in WEIGHTS_SUFFIXES
    ):
        why = (
            f"the folder has no weights under a usual name. Pass the file that you mean, such as {', '.join(files[:4])}"
        )
    else:
        why = "the folder has no weights"
    raise Invalid(Reason.UNREADABLE, why, path=folder).with_own_remedy()
