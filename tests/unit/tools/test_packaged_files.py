"""Tests that packages and images contain only listed files, whatever else lies in the clone."""

import io
import shutil
import tarfile
from fnmatch import fnmatch
from pathlib import Path
from zipfile import ZipFile

import pytest
from hatchling.builders.sdist import SdistBuilder
from hatchling.builders.wheel import WheelBuilder

from services.portal.client_wheel import build_wheel
from tools.chart_package import package_chart
from tools.kernels import LIBRARIES
from tools.packaged_files import DOCKER_FILE, build_lists, read_packaged_files
from tools.paths import ROOT

pytestmark = pytest.mark.torch  # for helm, which is installed with it

STRAYS = ("stray.json", "stray.csv", "stray.py", "NOTICE-stray.md", "stray.example.org/password")


def list_strays(names):
    return [name for name in names if "stray" in name]


@pytest.fixture(scope="module")
def clone(tmp_path_factory):
    """The unpacked source package, which has no `.git`, with a user's files in each of its folders."""
    folder = tmp_path_factory.mktemp("packages")
    (archive,) = SdistBuilder(str(ROOT)).build(directory=str(folder))
    shutil.unpack_archive(archive, folder)
    root = Path(archive.removesuffix(".tar.gz"))
    for parent in {path.parent for path in root.rglob("*")}:
        for name in STRAYS:
            (parent / name).parent.mkdir(exist_ok=True)
            (parent / name).touch()
    return root


@pytest.mark.skipif(not (ROOT / ".git").exists(), reason="needs a git clone")
def test_lists_name_the_files_that_git_tracks():
    stale = [name for name, text in build_lists().items() if (ROOT / name).read_text() != text]
    assert not stale, "run `make generate`"


def test_source_package_has_every_listed_file_and_no_stray(clone, tmp_path):
    with tarfile.open(*SdistBuilder(str(clone)).build(directory=str(tmp_path))) as archive:
        names = [name.partition("/")[2] for name in archive.getnames()]
    assert set(map(str, read_packaged_files())) <= set(names)
    assert list_strays(names) == []


def test_wheel_has_no_stray(clone, tmp_path):
    if LIBRARIES.exists():  # saves compiling them again
        shutil.copytree(LIBRARIES, clone / LIBRARIES.relative_to(ROOT))
    names = ZipFile(*WheelBuilder(str(clone)).build(directory=str(tmp_path), versions=["standard"])).namelist()
    assert len(names) == len(set(names))
    assert {"zarathustra/bus/topics.yaml", "zarathustra/network/deploy/compose/Caddyfile"} <= set(names)
    assert list_strays(names) == []


def test_editable_wheel_has_no_copy_of_the_code(tmp_path):
    names = ZipFile(*WheelBuilder(str(ROOT)).build(directory=str(tmp_path), versions=["editable"])).namelist()
    assert "_zarathustra_avs.pth" in names
    assert [name for name in names if name.endswith(".py")] == []


def test_wheel_that_a_portal_serves_from_a_clone_has_no_stray(clone):
    names = ZipFile(io.BytesIO(build_wheel(clone))).namelist()
    assert {"zarathustra/__init__.py", "zarathustra/authoring/scaffold/terms.toml"} <= set(names)
    assert list_strays(names) == []


def test_chart_package_has_no_stray(clone, tmp_path):
    package_chart(tmp_path, root=clone)
    with tarfile.open(*tmp_path.glob("*.tgz")) as archive:
        assert "zarathustra/monitoring/alerts.yaml" in archive.getnames()
        assert list_strays(archive.getnames()) == []


def test_docker_context_admits_single_files_that_cover_every_copy_instruction():
    first, locks, *others = (line for line in (ROOT / DOCKER_FILE).read_text().splitlines() if line[0] != "#")
    assert (first, locks) == ("*", "!locks/*.txt")
    assert [line for line in others if not (ROOT / line[1:]).is_file()] == []
    lines = (ROOT / "deploy/docker/Dockerfile").read_text().splitlines()
    copies = [line.split()[1:-1] for line in lines if line.startswith("COPY") and line[5] not in "-$"]
    for source in (f"!{source}" for sources in copies for source in sources if source != "."):
        assert fnmatch(source, locks) or any(line.startswith(source) for line in others)
