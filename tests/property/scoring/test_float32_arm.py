"""Tests that the NEON kernels, on an emulator, give the same bits as this machine's."""

import pytest

from tests.kit.scoring import arm, decoders
from tests.kit.scoring.float32 import FORESTS, digest_in_subprocess, digest_network
from tests.kit.sizes import NIGHTLY_NETWORKS
from tools.kernels import LIBRARIES
from zarathustra.scoring.decoder.native import load_decoder_kernels
from zarathustra.scoring.float32.native import load_kernels


@pytest.mark.usefixtures("emulated_arm")
@pytest.mark.parametrize(("family", "share"), [("small", 20), ("large", 500), ("fused", 20), (FORESTS, 20)])
def test_graph_is_bit_identical_on_emulated_arm(family: str, share: int) -> None:
    count = NIGHTLY_NETWORKS // share

    run = digest_in_subprocess(arm.COMMAND, LIBRARIES / "kernels-neon.so", family, range(count), {})

    assert run.returncode == 0, run.stderr
    assert run.stdout.splitlines() == [digest_network(seed, family, load_kernels()) for seed in range(count)]


@pytest.mark.usefixtures("emulated_arm")
def test_decoder_is_bit_identical_on_emulated_arm() -> None:
    digests = decoders.digest_in_subprocess(arm.COMMAND, LIBRARIES / "kernels-neon.so", 30, {})

    assert digests == [decoders.digest_random_decoder(seed, load_decoder_kernels()) for seed in range(30)]
