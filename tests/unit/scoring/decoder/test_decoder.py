"""Tests the rules of generation and of losses, and the work that the decoder skips."""

from dataclasses import replace

import numpy as np
import pytest

from tests.kit.scoring.decoders import MAX_LENGTH, MODELS, build_decoder, draw_checkpoint, write_checkpoint, write_model
from zarathustra.core.errors import Invalid
from zarathustra.scoring.decoder.base import open_base, prepare_weights
from zarathustra.scoring.decoder.decoder import Decoder
from zarathustra.scoring.decoder.native import NativeDecoderKernels, load_decoder_kernels
from zarathustra.scoring.decoder.reference import ReferenceKernels
from zarathustra.scoring.float32.native import find_libraries

LLAMA = {"model_type": "llama"}
SYSTEM = list(range(10, 30))
both_kernels = pytest.mark.parametrize("load", [ReferenceKernels, load_decoder_kernels], ids=["numpy", "native"])


@pytest.fixture(scope="module")
def model(tmp_path_factory):
    return write_model(tmp_path_factory.mktemp("model"), *MODELS["qwen2"])


def open_edited_base(folder, tensors):
    prepare_weights(write_checkpoint(folder, LLAMA, tensors=tensors), folder)
    return open_base(folder)


def test_each_prompt_has_its_own_maximum(model):
    decoder = build_decoder(*model)
    (whole,) = decoder.generate([SYSTEM], 5)

    assert decoder.generate([SYSTEM] * 4, [2, 0, 5, 1]) == [whole[:2], [], whole, whole[:1]]
    assert len(whole) == 5


def test_text_ends_with_a_stop_id_and_leaves_the_batch(model):
    passes = []
    decoder = build_decoder(*model, on_progress=passes.append)
    first, second = decoder.generate([[1], [2]], 4)
    assert first[1] not in (first[0], *second)
    passes.clear()

    assert decoder.generate([[1], [2]], 4, stop_ids={first[1]}) == [first[:2], second]
    assert passes == [2, 2, 1, 1]


@both_kernels
def test_tie_takes_the_lowest_id(tmp_path, load):
    tensors = draw_checkpoint(LLAMA)
    head = tensors["lm_head.weight"]
    head[:] = np.where(np.arange(len(head))[:, None] < 37, head[0], -head[0])

    answers = build_decoder(open_edited_base(tmp_path, tensors), kernels=load()).generate([[i] for i in range(9)], 1)

    assert {token for (token,) in answers} == {0, 37}


@both_kernels
def test_overflow_ends_only_its_own_text_and_only_from_its_position_on(tmp_path, load):
    tensors = draw_checkpoint(LLAMA)
    embedding, value = tensors["model.embed_tokens.weight"], tensors["model.layers.0.self_attn.v_proj.weight"]
    embedding[:, 0], value[:, 0] = 0, 3e38
    (answer,) = build_decoder(open_edited_base(tmp_path / "sound", tensors)).generate([SYSTEM], 3)
    assert answer[1] not in (*SYSTEM, answer[0])
    embedding[answer[1], 0] = 100
    decoder = build_decoder(open_edited_base(tmp_path / "overflowing", tensors), kernels=load())

    ended, other = decoder.generate([SYSTEM, SYSTEM[:5]], 3)
    (losses,) = decoder.losses([SYSTEM + answer], [[True] * 23])

    assert (ended, len(other)) == (answer[:2], 3)
    assert np.isfinite(losses[:-1]).all()
    assert losses[-1] == np.inf


@pytest.mark.parametrize("alpha", [1e30, 1e300])
def test_adapter_that_overflows_gets_empty_answers_and_infinite_losses(model, alpha):
    decoder = build_decoder(model[0], replace(model[1], alpha=alpha))

    assert decoder.generate([SYSTEM], 3) == [[]]
    assert decoder.losses([[1, 2]], [[1, 1]])[0].tolist() == [np.inf]


def test_mask_selects_losses_and_the_first_token_never_counts(model):
    decoder = build_decoder(*model)
    (whole,) = decoder.losses([SYSTEM], [[True] * 20])
    masks = [np.isin(range(20), [0, 1, 7, 19]), [False] * 20, [], [True]]

    selected, *others = decoder.losses([SYSTEM, SYSTEM, [], [3]], masks)

    assert len(whole) == 19
    assert selected.tolist() == whole[[0, 6, 18]].tolist()
    assert [len(losses) for losses in others] == [0, 0, 0]


def test_shared_prefixes_and_uncounted_ends_cost_nothing(model):
    passes = []
    texts = [[*SYSTEM, 1, 2, 3, 4], [9, 8, 7], [*SYSTEM, 5, 6, 7], [*SYSTEM, 1, 2, 8, 9]]
    masks = [[True] * 24, [False, True, False], [True] * 23, [True] * 24]

    build_decoder(*model, on_progress=passes.append).losses(texts, masks)

    assert passes == [len(SYSTEM) + 3 + 1 + 2 + 1]


def test_cache_stays_within_its_budget(model):
    sizes = []

    class Recording(NativeDecoderKernels):
        def allocate(self, shape, dtype):
            sizes.append(4 * np.prod(shape))
            return super().allocate(shape, dtype)

    decoder = build_decoder(
        *model, Recording(find_libraries()[0], max_rows=8, cache_bytes=96 * 384)
    )  # a token has 384 bytes
    allocations = len(sizes)
    decoder.losses([[first, *SYSTEM] for first in range(6)], [[True] * 21] * 6)

    assert (max(sizes), len(sizes)) == (96 * 384, allocations)


@pytest.mark.parametrize(
    ("prompt", "message"),
    [
        ([], "no tokens"),
        ([150], "from 0 to 149"),
        ([-1], "from 0 to 149"),
        ([2**32], "from 0 to 149"),
        ([1.5], "from 0 to 149"),
        ([[1]], "from 0 to 149"),
        ([1] * (MAX_LENGTH - 1), "65 tokens, and the limit is 64"),
    ],
)
def test_bad_prompt_is_refused(model, prompt, message):
    with pytest.raises(Invalid, match=message):
        build_decoder(*model).generate([[1], prompt], 2)


def test_bad_mask_or_length_is_refused(model):
    with pytest.raises(Invalid, match="differ in length"):
        build_decoder(*model).losses([[1, 2]], [[True]])
    with pytest.raises(Invalid, match="max_position_embeddings"):
        Decoder(ReferenceKernels(), *model, max_length=129)


def test_no_texts_give_no_results(model):
    assert build_decoder(*model).generate([], 3) == build_decoder(*model).losses([], []) == []
