"""Tests that model files are read exactly, without running their code, and within the cap on memory."""

import json
import pickle
import random
import tracemalloc
from contextlib import suppress
from pathlib import Path
from typing import Any
from zipfile import ZIP_DEFLATED, ZipFile

import numpy as np
import pytest
import torch
from safetensors.torch import load

from zarathustra import Invalid, Reason, encode_model
from zarathustra.files.arrays import to_real_array
from zarathustra.files.model_files import SavedModel
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES

MATRIX = torch.arange(12.0).reshape(3, 4)
STATE: dict[str, Any] = {"a.weight": MATRIX, "b.weight": -MATRIX.T.contiguous()}


class Subclass(torch.Tensor):
    pass


class Call:
    """An object that calls a function when it is unpickled."""

    def __init__(self, function: Any, *arguments: Any) -> None:
        self.reduced = function, arguments

    def __reduce__(self) -> Any:
        return self.reduced


@pytest.fixture
def path(tmp_path: Path) -> Path:
    return tmp_path / "model.npz"  # NumPy would append .npz to any other name


def refuse(path: Path) -> Invalid:
    with pytest.raises(Invalid) as caught:
        encode_model(path)
    return caught.value


def replace_member(path: Path, ending: str, content: bytes) -> None:
    with ZipFile(path) as archive:
        members = {name: content if name.endswith(ending) else archive.read(name) for name in archive.namelist()}
    with ZipFile(path, "w", ZIP_DEFLATED, compresslevel=1) as archive:
        for name, member in members.items():
            archive.writestr(name, member)


@pytest.mark.filterwarnings("ignore:Sparse")
@pytest.mark.parametrize("protocol", [2, 5])
def test_every_kind_of_tensor_is_read_as_torch_saved_it(protocol: int, path: Path) -> None:
    numbers = (torch.float64, torch.float16, torch.bfloat16, torch.float8_e4m3fn, torch.int64, torch.uint16, torch.bool)
    tensors = [MATRIX.T, MATRIX[1:, ::2], MATRIX[2, 3], MATRIX[0].expand(5, 4), torch.nn.Parameter(MATRIX)]
    tensors += [MATRIX.to(dtype) for dtype in numbers]
    tensors += [(1j * MATRIX).conj(), MATRIX._neg_view(), MATRIX.as_subclass(Subclass)]
    tensors += [MATRIX.to_sparse(), MATRIX.to_sparse_csr(), MATRIX.to_sparse_bsc((1, 2)), (0 * MATRIX).to_sparse()]
    torch.save({"tensors": tensors}, path, pickle_protocol=protocol)

    for found, saved in zip(SavedModel.open(path).read_tensors()["tensors"], tensors, strict=True):
        np.testing.assert_array_equal(to_real_array(found), to_real_array(saved), strict=True)


def test_file_without_checksums_is_read_and_a_wrong_checksum_is_refused(path: Path) -> None:
    torch.serialization.set_crc32_options(False)
    try:
        torch.save(STATE, path)
    finally:
        torch.serialization.set_crc32_options(True)
    assert encode_model(path) == encode_model(STATE)

    torch.save(STATE, path)
    path.write_bytes(path.read_bytes().replace(MATRIX.numpy().tobytes(), bytes(48)))
    assert "CRC" in refuse(path).message


def test_checkpoint_may_exceed_the_limit_on_weights(path: Path, tmp_path: Path) -> None:
    torch.save({"model": STATE}, saved := tmp_path / "small.pt")
    with path.open("wb") as file:
        file.write(b"PK\x03\x04")
        file.seek(2 * MAX_PARAMETERS_BYTES)  # a hole stands for an optimizer's state
        file.write(saved.read_bytes())

    assert encode_model(path) == encode_model(STATE)


@pytest.mark.parametrize(
    "weights",
    [
        {"a.weight": torch.ones(1).expand(30_000, 30_000)},
        {"a.weight": torch.ones(1).expand(5_000, 5_000)},
        {"a.weight": torch.sparse_coo_tensor(torch.zeros(2, 1), torch.ones(1), (9_000, 9_000), check_invariants=True)},
        dict.fromkeys((f"{index}.weight" for index in range(9_000)), torch.ones(10_000)),
        {name: {"a.weight": torch.ones(1).expand(30_000, 30_000)} for name in ("model", "ema")},
    ],
    ids=["expanded", "expanded within the limit", "sparse", "repeated", "compared"],
)
def test_small_checkpoint_with_huge_weights_is_refused(weights: Any, path: Path) -> None:
    torch.save(weights, path)

    assert refuse(path).reason is Reason.OVERSIZE


def test_compressed_pickle_that_would_expand_is_refused(path: Path) -> None:
    torch.save(STATE, path)
    replace_member(path, "data.pkl", pickle.EMPTY_LIST * 9_000_000 + pickle.STOP)

    assert refuse(path).reason is Reason.OVERSIZE


def test_objects_beside_the_model_are_neither_built_nor_expanded(path: Path) -> None:
    nested: Any = MATRIX[0, :1]
    for _ in range(12):
        nested = [nested] * 50
    extras = [Call(bytearray, 1 << 30), Call(torch.Tensor, 1 << 30), torch.ones(1).expand(1 << 40), nested]
    torch.save({"model": STATE, "extras": extras}, path)

    tracemalloc.start()
    try:
        assert encode_model(path) == encode_model(STATE)
        assert tracemalloc.get_traced_memory()[1] < 10 << 20
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("kind", ["torch", "numpy"])
def test_damaged_file_ends_in_a_refusal_or_is_read(kind: str, path: Path) -> None:
    if kind == "torch":
        torch.save({"model": STATE, "ema": list(STATE.values()), "history": np.ones(2)}, path)
    else:
        np.savez(path, **{name: tensor.numpy() for name, tensor in STATE.items()})
    with ZipFile(path) as archive:
        name = archive.namelist()[0]
        intact, generator = archive.read(name), random.Random(0)

    for _ in range(200):
        damaged = bytearray(intact)
        damaged[generator.randrange(len(damaged))] = generator.randrange(256)
        replace_member(path, name, bytes(damaged))
        with suppress(Invalid):
            assert load(encode_model(path))


def test_small_npz_whose_bytes_would_become_too_many_floats_is_refused(path: Path) -> None:
    np.savez_compressed(path, weight=np.zeros(30_000_000, np.int8))

    assert refuse(path).reason is Reason.OVERSIZE


def test_npz_of_python_objects_is_refused_with_a_remedy(path: Path) -> None:
    np.savez(path, params=np.array({"a.weight": np.ones(3)}))

    assert "numpy.savez(file, **arrays)" in refuse(path).message


@pytest.mark.parametrize("stem", ["pytorch_model", "diffusion_pytorch_model"])
def test_folder_of_torch_shards_is_read(stem: str, tmp_path: Path) -> None:
    shards = {name: f"{stem}-{index}.bin" for index, name in enumerate(STATE)}
    for name, shard in shards.items():
        torch.save({name: STATE[name]}, tmp_path / shard)
    (tmp_path / f"{stem}.bin.index.json").write_text(json.dumps({"weight_map": shards}))

    assert encode_model(tmp_path) == encode_model(STATE)


@pytest.mark.parametrize(
    ("file", "passed", "remedy"),
    [
        ("__0_0.distcp", "", "format_utils dcp_to_torch {} model.pt"),
        ("__0_0.distcp", "__0_0.distcp", "format_utils dcp_to_torch {} model.pt"),
        ("pytorch_model_fsdp_0/__0_0.distcp", "", "dcp_to_torch {}/pytorch_model_fsdp_0 model.pt"),
        ("zero_to_fp32.py", "", "python {}/zero_to_fp32.py"),
        ("checkpoints/last.ckpt", "", "such as {}/checkpoints/last.ckpt"),
    ],
)
def test_folder_without_readable_weights_gets_a_remedy(file: str, passed: str, remedy: str, tmp_path: Path) -> None:
    (tmp_path / file).parent.mkdir(exist_ok=True)
    (tmp_path / file).touch()

    assert remedy.format(tmp_path) in refuse(tmp_path / passed).message
