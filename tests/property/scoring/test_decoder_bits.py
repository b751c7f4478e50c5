"""Tests that a text's results have the same bits on all kernels, in any batch, and with or without a shared prefix."""

import numpy as np
import pytest

from tests.kit.scoring.decoders import (
    MODELS,
    build_decoder,
    digest_random_decoder,
    draw,
    draw_texts,
    run_decoder,
    write_model,
)
from tests.kit.sizes import sizes
from zarathustra.formats.float_types import upcast_to_float32
from zarathustra.scoring.decoder.kernels import Cache, Rows
from zarathustra.scoring.decoder.matrix import Matrix, pack_panels
from zarathustra.scoring.decoder.native import NativeDecoderKernels, load_decoder_kernels
from zarathustra.scoring.decoder.reference import ReferenceKernels
from zarathustra.scoring.float32.native import NativeKernels, find_libraries
from zarathustra.scoring.float32.reference import Kernels


class PaddingKernels(NativeDecoderKernels):
    """Has few sizes of passes, as a GPU does."""

    def pad_rows(self, count):
        return min(self.max_rows, count + -count % 8)


@sizes("count", 6, 300)
def test_random_decoders_have_the_bits_of_the_reference(count):
    for seed in range(count):
        expected = digest_random_decoder(seed, ReferenceKernels())
        for library in find_libraries():
            assert digest_random_decoder(seed, NativeDecoderKernels(library, max_rows=1 + seed * 7 % 40)) == expected


@sizes("count", 3, 200)
def test_results_do_not_depend_on_the_other_texts_or_the_limits(tmp_path, count):
    model = write_model(tmp_path, *MODELS["qwen3"])
    alone = build_decoder(*model)
    limited = [
        load_decoder_kernels(max_rows=5),
        load_decoder_kernels(cache_bytes=1),
        load_decoder_kernels(cache_bytes=10**5),
    ]
    decoders = [build_decoder(*model, kernels) for kernels in (None, *limited, PaddingKernels(find_libraries()[0]))]

    for seed in range(count):
        texts = draw_texts(alone.config.vocabulary, seed, 9)
        results = [run_decoder(alone, [text]) for text in texts]
        expected = {name: [result[name][0] for result in results] for name in results[0]}
        for decoder in decoders:
            assert run_decoder(decoder, texts) == expected


def test_generation_from_the_cache_chooses_what_a_whole_pass_does(tmp_path):
    decoder = build_decoder(*write_model(tmp_path, *MODELS["llama 3"]))
    (answer,) = decoder.generate([[1, 2, 3]], 40)

    assert decoder.generate([[1, 2, 3, *answer[:count]] for count in range(40)], 1) == [[token] for token in answer]


@pytest.mark.parametrize("dtype", [np.float32, np.float16, np.uint16])
@pytest.mark.parametrize("accumulate", [False, True])
def test_product_of_several_blocks_and_slabs_has_the_bits_of_the_engine(dtype, accumulate):
    random, engine = np.random.default_rng(0), NativeKernels(find_libraries()[0])
    x, weight, bias = draw(random, (301, 2100), 1), draw(random, (75, 2100), 1), draw(random, (75,), 1)
    stored = (weight.view(np.uint32) >> 16).astype(dtype) if dtype == np.uint16 else weight.astype(dtype)
    expected = engine.build_product(upcast_to_float32(stored)[None], bias[None])(x.reshape(1, 1, 301, 1, 1, 1, -1))

    for kernels in map(NativeDecoderKernels, find_libraries()):
        y = np.full((301, 90), 7, np.float32)
        y[:, 5:80] = bias if accumulate else np.nan
        matrix = kernels.load_matrix(Matrix(pack_panels(stored), 75, None if accumulate else bias))
        kernels.bind_product(x, matrix, y[:, 5:80], accumulate=accumulate)()

        assert y[:, 5:80].tobytes() == expected.tobytes()
        assert (np.delete(y, np.s_[5:80], axis=1) == 7).all()


@pytest.mark.parametrize("library", [None, *find_libraries()], ids=lambda path: path.stem if path else "numpy")
def test_attention_over_scattered_slots_has_the_bits_of_the_engine(library):
    kernels, random = NativeDecoderKernels(library) if library else ReferenceKernels(), np.random.default_rng(0)
    qkv, y = draw(random, (50, 6 * 20 + 2 * 40), 2), np.empty((50, 120), np.float32)
    expected = Kernels().attend(*np.split(qkv[None], [120, 160], axis=2), size=20, is_causal=True)
    rows = Rows(np.arange(50, dtype=np.int32), np.zeros(50, np.int32), random.permutation(64).astype(np.int32))
    cache = Cache(*kernels.allocate((2, 64, 40), np.float32), head_size=20)
    cosines, sines = np.ones((50, 10), np.float32), np.zeros((50, 10), np.float32)

    kernels.bind_rotation(qkv, cosines, sines, rows, cache)()
    kernels.bind_attention(qkv[:, :120], rows, cache, y)()

    assert y.tobytes() == expected.tobytes()
