"""Tests that run `tools/kernels.py` in a temporary checkout with one small C kernel."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.kit.paths import ROOT
from tools.kernels import LIBRARIES, SOURCES, TARGETS

KERNEL = '#include "factor.h"\nfloat scale(float x) { return x * FACTOR; }\n'


def build(checkout: Path, kernel: str = KERNEL, factor: int = 2) -> dict[str, Path]:
    """Write the sources, run the tool, and return the libraries by target."""
    sources = checkout / SOURCES.relative_to(ROOT)
    sources.mkdir(parents=True, exist_ok=True)
    (sources / "scale.c").write_text(kernel)
    (sources / "factor.h").write_text(f"#define FACTOR {factor}\n")
    (checkout / "tools").mkdir(exist_ok=True)
    tool = shutil.copy(ROOT / "tools/kernels.py", checkout / "tools")
    subprocess.run([sys.executable, tool], env={}, check=True)  # noqa: S603
    return {target: checkout / LIBRARIES.relative_to(ROOT) / f"kernels-{target}.so" for target in TARGETS}


def test_build_is_reproducible_in_another_folder(tmp_path: Path) -> None:
    first, second = ([path.read_bytes() for path in build(tmp_path / name).values()] for name in ("a", "b"))

    assert first == second


def test_rebuild_replaces_a_library_only_after_a_change_and_never_in_place(tmp_path: Path) -> None:
    library = build(tmp_path)["avx2"]
    before, inode = library.read_bytes(), library.stat().st_ino

    with library.open("rb") as mapped:
        assert build(tmp_path)["avx2"].stat().st_ino == inode
        assert build(tmp_path, factor=3)["avx2"].read_bytes() != before
        assert mapped.read() == before


@pytest.mark.parametrize(
    ("kernel", "message"),
    [
        ("float half(float x) { return x * 0.1; }", "-Wdouble-promotion"),
        ("float expf(float); float f(float x) { return expf(x); }", "undefined symbol: expf"),
    ],
    ids=["warning", "libc"],
)
def test_faulty_kernel_fails_the_build(
    tmp_path: Path, capfd: pytest.CaptureFixture[str], kernel: str, message: str
) -> None:
    with pytest.raises(subprocess.CalledProcessError):
        build(tmp_path, kernel)

    assert message in capfd.readouterr().err
