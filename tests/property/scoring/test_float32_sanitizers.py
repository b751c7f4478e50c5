"""Fuzz the C kernels with random networks under AddressSanitizer and UBSan, through the production wrappers.

Zig instruments the code but has no AddressSanitizer runtime, so GCC's runtimes are preloaded into Python instead.
"""

import shutil
import subprocess
import sys
from ctypes.util import find_library
from pathlib import Path

import pytest

from tests.kit.scoring import decoders
from tests.kit.scoring.float32 import FORESTS, WIDE_TILES, digest_in_subprocess, digest_network
from tests.kit.sizes import NIGHTLY_NETWORKS
from tools.kernels import LANGUAGE, SOURCES, TARGETS, compile_kernels
from zarathustra.scoring.decoder.native import load_decoder_kernels
from zarathustra.scoring.float32.native import load_kernels

pytestmark = pytest.mark.slow

SANITIZERS = ("-fsanitize=address", "-fsanitize=undefined", "-fno-sanitize-recover=all")  # Zig ignores a joined list
FLAGS = (*TARGETS["avx2"], *LANGUAGE, *SANITIZERS, "-O1", "-g", "-fPIC", "-shared", "-nostdlib", "-Wno-psabi")


def build_environment() -> dict[str, str]:
    runtimes = [find_library(name) for name in ("asan", "ubsan")]
    assert all(runtimes), "install GCC, or Debian's libasan8 and libubsan1"
    return {"LD_PRELOAD": " ".join(runtimes), "ASAN_OPTIONS": "detect_leaks=0"}  # Python itself leaks at exit


def fuzz(library: Path, family: str, count: int) -> subprocess.CompletedProcess[str]:
    return digest_in_subprocess([sys.executable], library, family, range(count), build_environment())


@pytest.mark.parametrize("tiles", [(), (WIDE_TILES,)], ids=["narrow tiles", "wide tiles"])
def test_decoder_passes_sanitizers_and_stays_bit_identical(tmp_path: Path, tiles: tuple[str, ...]) -> None:
    compile_kernels((*FLAGS, *tiles), tmp_path / "sanitized.so")

    digests = decoders.digest_in_subprocess([sys.executable], tmp_path / "sanitized.so", 200, build_environment())

    assert digests == [decoders.digest_random_decoder(seed, load_decoder_kernels()) for seed in range(200)]


@pytest.mark.parametrize("tiles", [(), (WIDE_TILES,)], ids=["narrow tiles", "wide tiles"])
def test_kernels_pass_sanitizers_and_stay_bit_identical_on_random_sizes(tmp_path: Path, tiles: tuple[str, ...]) -> None:
    """The sanitizer fills new memory with its own pattern, so the digests also reveal uninitialized reads."""
    compile_kernels((*FLAGS, *tiles), tmp_path / "sanitized.so")

    for family, share in {"small": 4, "large": 20, "fused": 4, "large fused": 20, FORESTS: 4}.items():
        count = NIGHTLY_NETWORKS // share
        run = fuzz(tmp_path / "sanitized.so", family, count)

        assert run.returncode == 0, f"{family} network {len(run.stdout.splitlines())}:\n{run.stderr}"
        assert run.stdout.splitlines() == [digest_network(seed, family, load_kernels()) for seed in range(count)]


@pytest.mark.parametrize(
    ("file", "right", "wrong"),
    [
        ("vector.h", "if ((unsigned)count & 1U) *y = pair.x;", "*y = pair.x;"),
        ("attention.c", "QUERIES * shape->keys + LANES;", "QUERIES * shape->keys - 1;"),
    ],
    ids=["one float past a row", "one float past a padded workspace"],
)
def test_fuzzer_detects_an_injected_off_by_one_error(tmp_path: Path, file: str, right: str, wrong: str) -> None:
    sources = shutil.copytree(SOURCES, tmp_path / "kernels")
    source = (sources / file).read_text()
    assert right in source, "the kernel changed: inject the bug in another way"
    (sources / file).write_text(source.replace(right, wrong, 1))
    compile_kernels(FLAGS, tmp_path / "faulty.so", sources)

    assert "ERROR: AddressSanitizer" in fuzz(tmp_path / "faulty.so", "small", 1000).stderr
