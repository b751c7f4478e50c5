"""Tests the decoder against the recorded results of transformers and peft, and its frozen digests."""

import json

import numpy as np
import pytest

from tests.golden.make_decoder import FILE
from tests.kit.scoring.decoders import MODELS, build_decoder, run_decoder, write_model
from zarathustra.core.errors import Retry
from zarathustra.scoring.decoder.digest import DIGESTS, check_decoder, compute_digests
from zarathustra.scoring.decoder.native import NativeDecoderKernels
from zarathustra.scoring.decoder.reference import ReferenceKernels
from zarathustra.scoring.float32.native import find_libraries

RECORDED = json.loads(FILE.read_text())


@pytest.mark.parametrize("name", MODELS)
def test_decoder_computes_what_transformers_did(tmp_path, name):
    recorded = RECORDED[name]

    results = run_decoder(build_decoder(*write_model(tmp_path, *MODELS[name])), recorded["texts"])

    assert results["answers"] == recorded["answers"]
    assert np.concatenate(results["losses"]) == pytest.approx(np.concatenate(recorded["losses"]), abs=5e-5)


@pytest.mark.parametrize("library", [None, *find_libraries()], ids=lambda path: path.stem if path else "numpy")
def test_all_kernels_give_the_recorded_digests(library):
    assert compute_digests(NativeDecoderKernels(library) if library else ReferenceKernels()) == DIGESTS


def test_self_test_fails_if_a_kernel_rounds_differently():
    class OtherEpsilon(ReferenceKernels):
        def bind_norm(self, x, weight, epsilon, y):
            return super().bind_norm(x, weight, 1.1 * epsilon, y)

    check_decoder()
    with pytest.raises(Retry, match="other bits: decoder's bfloat16 losses"):
        check_decoder(OtherEpsilon())
