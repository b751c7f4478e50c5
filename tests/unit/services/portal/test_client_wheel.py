"""Tests that the portal's wheel installs from its URL, and that its dependencies need no compiler."""

import asyncio
import inspect
import io
import re
import subprocess
import sys
import zipfile
from importlib.metadata import Distribution, PathDistribution

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer as Server
from packaging.requirements import Requirement

from services.portal.client_wheel import DIST_INFO, WHEEL_PATH, ClientWheel, build_wheel
from tests.kit.notebooks import NOTEBOOKS
from zarathustra.starter_kit.install_source import parse_install_source
from zarathustra.v1 import evaluator_pb2

PLATFORMS = (
    "x86_64-pc-windows-msvc",
    "aarch64-apple-darwin",
    "x86_64-apple-darwin",
    "x86_64-manylinux_2_28",
    "aarch64-manylinux_2_28",
)


def run_uv(*arguments: object, text: str = "") -> None:
    subprocess.run([sys.executable, "-m", "uv", "pip", *map(str, arguments)], input=text.encode(), check=True)  # noqa: S603


async def test_wheel_installs_from_its_url_without_the_services(tmp_path):
    application = web.Application()
    application.add_routes([ClientWheel().build_route()])
    async with Server(application) as server:
        url = str(server.make_url(WHEEL_PATH))
        await asyncio.to_thread(run_uv, "install", "--no-cache", "--no-deps", "--target", tmp_path, url)
    installed = Distribution.at(tmp_path / DIST_INFO)
    files, required = set(map(str, installed.files)), {Requirement(one).name for one in installed.requires}
    assert {"bin/zarathustra", "zarathustra/py.typed", "zarathustra/authoring/scaffold/terms.toml"} <= files
    assert not [one for one in files if one.startswith("zarathustra/network/") or one.endswith(".pyc")]
    assert required & {"aiokafka", "pyblst", "safe-pysha3", "torch", "web3", "zarathustra-avs"} == {"torch", "web3"}
    assert parse_install_source(installed.read_text("direct_url.json")) == url


@pytest.mark.parametrize("notebook", NOTEBOOKS)
def test_wheel_and_its_extras_accept_the_versions_of_a_notebook(notebook):
    installed = dict(pin.split("==") for pin in NOTEBOOKS[notebook].pins)
    metadata = PathDistribution(zipfile.Path(io.BytesIO(build_wheel()), f"{DIST_INFO}/"))
    shared = [one for one in map(Requirement, metadata.requires) if one.name in installed]
    assert {"numpy", "pandas", "protobuf", "pyarrow", "torch"} <= {one.name for one in shared}
    assert [one for one in shared if installed[one.name] not in one.specifier] == []
    (generated,) = re.findall(r"Protobuf Python Version: (\S+)", inspect.getsource(evaluator_pb2))
    assert f"protobuf>={generated}" in metadata.requires  # the generated code refuses an older one


@pytest.mark.slow  # needs PyPI
@pytest.mark.parametrize("python", ["3.12", "3.13", "3.14"])
def test_every_dependency_has_a_wheel_for_every_platform(tmp_path, python):
    (wheel := tmp_path / WHEEL_PATH.rpartition("/")[2]).write_bytes(build_wheel())
    for platform in PLATFORMS:
        target = f"--python-platform={platform}", f"--python-version={python}"
        run_uv("compile", "-q", "-", "--only-binary=:all:", *target, text=f"zarathustra-avs[train] @ {wheel.as_uri()}")
