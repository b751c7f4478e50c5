"""Tests preparing and mapping a base."""

import hashlib
import json
import os

import numpy as np
import pytest

from tests.kit.scoring.decoders import draw_checkpoint, encode_tensors, write_checkpoint
from zarathustra.core.errors import Invalid
from zarathustra.formats.float_types import upcast_to_float32
from zarathustra.scoring.decoder import base as base_module
from zarathustra.scoring.decoder.base import LAYOUT, WEIGHTS_FILE, map_base, open_base, prepare_weights

QWEN = {"model_type": "qwen2"}
KEY = "model.layers.0.self_attn.k_proj.weight"


def prepare(folder):
    prepare_weights(folder, folder)
    return (folder / WEIGHTS_FILE).read_bytes()


def unpack(matrix):
    return upcast_to_float32(matrix.panels).swapaxes(1, 2).reshape(-1, matrix.terms)[: matrix.outputs]


def test_layout_is_frozen(tmp_path):
    """Operators keep prepared bases, so other bytes need another LAYOUT."""
    raw = prepare(write_checkpoint(tmp_path, QWEN))

    assert (LAYOUT, hashlib.sha256(raw).hexdigest()[:16]) == ("decoder-base/1", "da81cf1e2aba9ccd")


@pytest.mark.parametrize(("dtype", "size"), [("BF16", 2), ("F16", 2), ("F32", 4)])
def test_matrices_keep_their_precision_and_start_at_cache_lines(tmp_path, dtype, size):
    prepare(write_checkpoint(tmp_path, QWEN, dtype))

    panels = [matrix.panels for matrix in open_base(tmp_path).matrices.values()]

    assert {(x.itemsize, x.ctypes.data % 64, x.flags.writeable) for x in panels} == {(size, 0, False)}


def test_stack_of_mixed_precisions_loses_no_bit_and_tiny_weights_are_flushed(tmp_path):
    tensors = draw_checkpoint(QWEN)
    tensors[KEY][0, :2] = 2.0**-41, 2.0**-40
    prepare(write_checkpoint(tmp_path, QWEN, lambda name: "F32" if name == KEY else "F16", tensors))

    queries, keys, _ = np.split(unpack(open_base(tmp_path).matrices["model.layers.0.qkv"]), [48, 72])

    tensors[KEY][0, 0] = 0
    assert np.array_equal(keys, tensors[KEY])
    assert np.array_equal(queries, tensors[KEY.replace("k_proj", "q_proj")].astype(np.float16))


def test_shards_and_small_chunks_give_the_same_file(tmp_path, monkeypatch):
    tensors, whole = draw_checkpoint(QWEN), prepare(write_checkpoint(tmp_path, QWEN))
    (tmp_path / "model.safetensors").unlink()
    shards = {name: f"model-{number % 3}.safetensors" for number, name in enumerate(tensors)}
    for shard in set(shards.values()):
        (tmp_path / shard).write_bytes(encode_tensors({n: x for n, x in tensors.items() if shards[n] == shard}, "BF16"))
    (tmp_path / "model.safetensors.index.json").write_text(json.dumps({"weight_map": shards}))
    monkeypatch.setattr(base_module, "CHUNK_WEIGHTS", 1)

    assert prepare(tmp_path) == whole
    (tmp_path / "model-1.safetensors").unlink()
    with pytest.raises(Invalid, match=r"has no model-1\.safetensors"):
        prepare(tmp_path)


def test_progress_ends_at_the_size_of_the_file(tmp_path):
    reports = []

    prepare_weights(write_checkpoint(tmp_path, QWEN), tmp_path, lambda *report: reports.append(report))

    assert reports[0][0] < reports[-1][0] == reports[-1][1] == (tmp_path / WEIGHTS_FILE).stat().st_size


def test_tied_embeddings_are_stored_once(tmp_path):
    tensors = draw_checkpoint(QWEN)
    tensors["lm_head.weight"] = tensors["model.embed_tokens.weight"]
    prepare(write_checkpoint(tmp_path, QWEN | {"tie_word_embeddings": True}, tensors=tensors))

    matrices = open_base(tmp_path).matrices

    assert matrices["lm_head"] is matrices["model.embed_tokens"]


@pytest.mark.parametrize(
    ("settings", "changes", "message"),
    [
        ({"num_hidden_layers": 3}, {}, "needs a tensor model.layers.2"),
        ({"vocab_size": 151}, {}, r"embed_tokens.weight of the shape \(151, 48\)"),
        ({"tie_word_embeddings": True}, {}, "tie_word_embeddings"),
        ({}, {KEY: np.full((24, 48), np.nan, np.float32)}, "NaN or an infinity in model.layers.0.qkv"),
    ],
)
def test_checkpoint_that_does_not_match_its_config_is_refused(tmp_path, settings, changes, message):
    write_checkpoint(tmp_path, QWEN | settings, tensors=draw_checkpoint(QWEN) | changes)

    with pytest.raises(Invalid, match=message):
        prepare(tmp_path)


@pytest.mark.parametrize(
    ("damage", "message"),
    [
        (lambda raw: raw[:-1], "cut off"),
        (lambda _: b"", "empty"),
        (lambda raw: raw.replace(LAYOUT.encode(), b"decoder-base/0"), "prepare it again"),
    ],
)
def test_damaged_file_is_refused(tmp_path, damage, message):
    (tmp_path / WEIGHTS_FILE).write_bytes(damage(prepare(write_checkpoint(tmp_path, QWEN))))

    with pytest.raises(Invalid, match=message):
        open_base(tmp_path)


def test_mapped_base_outlives_its_descriptor_and_its_name(tmp_path):
    prepare(write_checkpoint(tmp_path, QWEN, "F32"))
    descriptor = os.open(tmp_path / WEIGHTS_FILE, os.O_RDONLY)
    (tmp_path / WEIGHTS_FILE).unlink()

    base = map_base(descriptor)
    os.close(descriptor)

    assert np.array_equal(unpack(base.matrices["lm_head"]), draw_checkpoint(QWEN)["lm_head.weight"])
