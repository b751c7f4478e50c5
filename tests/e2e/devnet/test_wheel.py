"""Tests that the wheel works outside the repository, with the services and devnet in one top-level package."""

import io
import os
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from tests.kit.paths import ROOT
from zarathustra.cli.start import SERVICES
from zarathustra.scoring.float32.native import TARGETS


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A folder with the unpacked wheel."""
    folder = tmp_path_factory.mktemp("wheel")
    subprocess.run([sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", folder], cwd=ROOT, check=True)  # noqa: S603
    (wheel,) = folder.glob("*.whl")
    with zipfile.ZipFile(wheel) as packed:
        packed.extractall(folder / "site")
    return folder / "site"


def run_installed(site: Path, *arguments: str, **settings: str) -> str:
    """Run `zarathustra` from the unpacked wheel, outside the repository, and return its stdout and stderr."""
    program = f"import sys; sys.path[:] = [{str(site)!r}, *(p for p in sys.path if p not in ('', {str(ROOT)!r}))]"
    command = [sys.executable, "-c", f"{program}; from zarathustra.cli import run; run()", *arguments]
    environment = {"PATH": os.environ["PATH"], "HOME": str(site), "PYTHONPATH": str(site), **settings}
    ended = subprocess.run(command, cwd=site.parent, env=environment, capture_output=True, text=True, check=False)  # noqa: S603
    return ended.stdout + ended.stderr


def test_package_is_the_only_top_level_entry_of_the_wheel(site: Path) -> None:
    folders = {path.name for path in site.iterdir() if not path.name.endswith(".dist-info")}
    assert folders == {"zarathustra"}
    assert (site / "zarathustra/network/services/portal/pages/static/wallet.js").is_file()
    assert (site / "zarathustra/py.typed").is_file()
    assert not list(site.rglob("node_modules"))


def test_wheel_has_kernels_for_every_target_and_loads_them(site: Path) -> None:
    folder = site / "zarathustra/scoring/float32/lib"
    program = "from zarathustra.scoring.float32.native import *; print(load_kernels().name, LIBRARIES)"

    name, loaded = subprocess.check_output([sys.executable, "-c", program], cwd=site, text=True).split()  # noqa: S603

    assert {path.name for path in folder.iterdir()} == {f"kernels-{target}.so" for target in TARGETS}
    assert name in TARGETS
    assert Path(loaded) == folder


@pytest.mark.parametrize("service", SERVICES)
def test_every_service_in_the_wheel_reads_its_settings(site: Path, service: str) -> None:
    """A misspelled setting makes each service exit with an error, which shows that it started."""
    assert "ZARATHUSTRA_LOGLEVEL" in run_installed(site, "run", service, ZARATHUSTRA_LOGLEVEL="INFO")


def test_installed_devnet_stores_its_runs_in_the_user_state_directory(site: Path) -> None:
    said = run_installed(site, "devnet", "--help")
    assert "usage: zarathustra devnet" in said
    assert str(site / ".local" / "state") in said.replace("\n                        ", "")


def test_installed_portal_packs_every_file_of_the_library(site: Path) -> None:
    program = "from services.portal.client_wheel import *; import sys; sys.stdout.buffer.write(build_wheel())"
    paths = {"PYTHONPATH": str(site / "zarathustra/network")}

    client = zipfile.ZipFile(io.BytesIO(subprocess.check_output([sys.executable, "-c", program], cwd=site, env=paths)))  # noqa: S603

    with zipfile.ZipFile(next(site.parent.glob("*.whl"))) as release:
        missing = set(release.namelist()) - set(client.namelist())
    unused = ("zarathustra/network/", "zarathustra/bus/topics.yaml", "zarathustra/scoring/float32/kernels/")
    assert not [name for name in missing if name.startswith("zarathustra/") and not name.startswith(unused)]
