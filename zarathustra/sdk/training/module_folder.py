"""What a training script needs from a pulled project: the champion as a torch module, and fresh training data."""

import re
import time
import warnings
from collections.abc import Sequence
from contextlib import closing
from math import inf
from os import PathLike
from pathlib import Path
from typing import Any

import numpy as np
from torch import nn

from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.findings import parse_accept
from zarathustra.core.reasons import Reason
from zarathustra.files.arrays import DATA, decode_arrays, encode_arrays
from zarathustra.files.reading import read_file
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.language_model import find_pinned_model
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.metadata import SAMPLE
from zarathustra.formats.text_tasks import has_text_tasks
from zarathustra.scoring.equivalent import to_torch
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.scoring.owner_code.local import LocalEvaluator
from zarathustra.sdk.bases import download_base, verify_files
from zarathustra.sdk.evaluation.text_samples import fetch_tasks
from zarathustra.sdk.projects.folder import ARCHITECTURE, BASE, CHAMPION, INITIAL, PYTHON_EVALUATOR
from zarathustra.sdk.projects.folder import DATA as DATA_FILE
from zarathustra.sdk.projects.pulled_folder import restore_champion_records
from zarathustra.sdk.training.peft_models import attach_adapter, load_base


def load_module(folder: str | PathLike[str], *, base: str | PathLike[str] | None = None) -> nn.Module:
    """Return a project's champion as a trainable torch module that runs none of the owner's code.

    It has the same state dict as the owner's class, and computes what that class does in evaluation mode. In a
    competition with `loss=`, it also takes the targets, and returns each row's loss.

    In a project on a pinned base, it downloads that base, and returns a peft model in float32 with the champion's
    adapter. If that adapter is empty, the model gets a new one of the project's rank.

    Args:
        folder: A pulled project with a fixed architecture. An owner's own folder has the baseline instead.
        base: A folder with the pinned base's files, instead of the download.

    Raises:
        Invalid: A file is missing or malformed.

    Example:
        module = zarathustra.load_module("project-2")
    """
    architecture, weights, frozen = _read_model(folder)
    if (model := find_pinned_model(architecture)) is None:
        return to_torch(architecture, weights, frozen)
    if base is not None:
        verify_files(model.base, Path(base))
    module: nn.Module = attach_adapter(load_base(Path(base or download_base(model.base))), model, weights)
    return module


def load_champion[ModuleT](
    module: ModuleT, folder: str | PathLike[str], *, accept: Sequence[str] = (), force: bool = False
) -> ModuleT:
    """Load a project's champion into an instance of the owner's class, and return it in evaluation mode.

    This also restores the fixed tensors, such as random buffers, which a submission must not change.

    Args:
        module: An instance of the class from which the owner created the project, or a Stable-Baselines3 model
            like the owner's. Its VecNormalize gets the champion's statistics.
        folder: The pulled project. An owner's own folder has the baseline instead.
        accept: `["other-function"]` loads the weights even if the module computes something else than the project's.
        force: Accept every objection.

    Raises:
        Invalid: The module does not fit the project or computes something else, or a file is missing or malformed.
            The module then stays unchanged.

    Example:
        module = zarathustra.load_champion(Surrogate(), "project-2")
    """
    from zarathustra.converters.modules.loading import load_into  # needs the extra `torch`

    if find_pinned_model(_read(folder, ARCHITECTURE)):
        raise Invalid(Reason.BAD_ARGUMENT, "this project's models are LoRA adapters: call `load_module` instead")
    return load_into(module, *_read_model(folder), accepted=parse_accept(accept, force=force))


def generate_data(
    folder: str | PathLike[str], n: int, *, seconds: float = inf, trust_owner: bool = False
) -> tuple[Array, ...]:
    """Return fresh training data from the owner's `generate(rng, n)`, which runs in the sandbox.

    On a machine without a sandbox, this warns, and returns up to `n` rows of the project's published sample.

    Args:
        folder: The pulled project.
        n: The number of samples.
        seconds: Return fewer samples if generating them takes longer than this.
        trust_owner: Run the owner's code in this process, where it can do anything that you can.

    Returns:
        The arrays in the order in which `generate` returns them, as float32, int64 or bool.

    Raises:
        Invalid: The evaluator has no `generate`, or that function fails.

    Example:
        inputs, targets = map(torch.from_numpy, zarathustra.generate_data("project-2", 10_000))
    """
    source = _read(folder, PYTHON_EVALUATOR)
    if not re.search(rb"(?m)^def +generate\b", source):
        why = "this project's evaluator has no generate(rng, n): train on its scores, as train.py does"
        raise Invalid(Reason.BAD_EVALUATOR, why)
    if n < 1:
        raise Invalid(Reason.BAD_ARGUMENT, "the number of samples must be at least 1")
    evaluator = _open_evaluator(folder, source, trust_owner=trust_owner)
    try:
        arrays = _generate(evaluator, n, seconds)
    except Retry as error:
        if error.reason is not Reason.SANDBOX_UNAVAILABLE or not Path(folder, SAMPLE).exists():
            raise
        warnings.warn(f"These rows are from {SAMPLE}, and are always the same: {error.message}", stacklevel=2)
        arrays = [one for _, one in sorted(decode_arrays(_read(folder, SAMPLE)).items())]
    return tuple(_cast(one[:n]) for one in arrays)


def generate_tasks(folder: str | PathLike[str], n: int, *, trust_owner: bool = False) -> list[dict[str, Any]]:
    """Return fresh rows of text from the owner's `tasks(rng, n)`, which runs in the sandbox.

    Each row has "prompt" and the owner's other columns. If the right answer is known, "completion" is what a perfect
    model writes. So the rows suit both TRL's SFTTrainer and its GRPOTrainer.

    Args:
        folder: A pulled project for a language model.
        n: The number of rows.
        trust_owner: Run the owner's code without a sandbox, where it can do anything that you can.

    Raises:
        Invalid: The project has no text tasks, or the owner's function fails.
        Retry: This machine has no sandbox, and `trust_owner` is not set.

    Example:
        rows = datasets.Dataset.from_list(zarathustra.generate_tasks("project-2", 2000))
    """
    source = _read(folder, PYTHON_EVALUATOR)
    if not has_text_tasks(source):
        raise Invalid(Reason.BAD_EVALUATOR, "this project has no text tasks: try `zarathustra.generate_data`")
    with closing(_open_evaluator(folder, source, trust_owner=trust_owner)) as evaluator:
        return fetch_tasks(evaluator, source, n)


def _open_evaluator(folder: str | PathLike[str], source: bytes, *, trust_owner: bool) -> LocalEvaluator:
    data = _read(folder, DATA_FILE) if Path(folder, DATA_FILE).exists() else b""
    return LocalEvaluator(parse_architecture(_read(folder, ARCHITECTURE)), source, data, is_trusted=trust_owner)


def encode_sample(arrays: Sequence[Array]) -> bytes:
    """Return the file of published training data. The arrays' names give their order."""
    named = {f"array{number:02}": _cast(one) for number, one in enumerate(arrays)}
    return encode_arrays(named, (*DATA, np.dtype(bool)))


def _generate(evaluator: LocalEvaluator, rows: int, seconds: float) -> list[Array]:
    batches, end = list[list[Array]](), inf
    while rows > 0 and time.monotonic() < end:
        batches.append(batch := list(map(_cast, evaluator.generate(rows))))
        if not batch or not all(one.ndim and len(one) for one in batch):
            raise Invalid(Reason.BAD_EVALUATOR, "the owner's generate(rng, n) returned no rows")
        rows, end = rows - len(batch[0]), min(end, time.monotonic() + seconds)
    return list(map(np.concatenate, zip(*batches, strict=True)))


def _cast(array: Array) -> Array:
    return array.astype({"f": np.float32, "b": np.bool_}.get(array.dtype.kind, np.int64))


def _read_model(folder: str | PathLike[str]) -> tuple[bytes, bytes, bytes]:
    restore_champion_records(Path(folder))
    weights = CHAMPION if Path(folder, CHAMPION).exists() or not Path(folder, INITIAL).exists() else INITIAL
    base = _read(folder, BASE) if Path(folder, BASE).exists() else b""
    return _read(folder, ARCHITECTURE), _read(folder, weights), base


def _read(folder: str | PathLike[str], name: str) -> bytes:
    return read_file(Path(folder, name), max_bytes=MAX_PARAMETERS_BYTES)
