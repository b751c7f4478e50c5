"""The client wheel: the Python package for entrants, which the portal packs from the code that it runs.

It therefore matches the network's release, whether the portal runs from an image, a pip install or a checkout. Unlike a
release's wheel, it has no services, and `[tool.zarathustra.client]` in `pyproject.toml` sets its requirements.
"""

import asyncio
import io
import re
import tomllib
from base64 import urlsafe_b64encode
from collections.abc import Iterator, Mapping
from hashlib import sha256
from pathlib import Path
from typing import Any, Final
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

from aiohttp import web

from services.portal.api.cache import SingleFlightCache
from services.portal.api.responses import BINARY, build_cache_headers, is_known, stream
from zarathustra.runtime import version
from zarathustra.runtime.version import VERSION
from zarathustra.system.installation import CLIENT_WHEEL_PATH

WHEEL_PATH: Final = CLIENT_WHEEL_PATH.format(version=VERSION)
DIST_INFO: Final = f"zarathustra_avs-{VERSION}.dist-info"
WHEEL_FILE: Final = b"Wheel-Version: 1.0\nGenerator: zarathustra\nRoot-Is-Purelib: true\nTag: py3-none-any\n"
PACKAGE: Final = Path(version.__file__).parents[1]
PORTAL: Final = Path(__file__).parent
# A release's wheel and the image have pyproject.toml and LICENSE next to this module.
ROOT: Final = PORTAL if (PORTAL / "pyproject.toml").is_file() else PACKAGE.parent
SERVER_FOLDER: Final = "zarathustra/network/"
KERNELS: Final = "zarathustra/scoring/float32/lib/kernels-*.so"
SUFFIXES: Final = frozenset({".json", ".md", ".py", ".pyi", ".safetensors", ".so", ".toml", ".typed"})


class ClientWheel:
    """Serves the client wheel, which is built on the first request and then kept in memory."""

    def __init__(self) -> None:
        self._cache = SingleFlightCache[str, bytes](1)

    def build_route(self) -> web.RouteDef:
        return web.get(WHEEL_PATH, self._on_download)

    async def _on_download(self, request: web.Request) -> web.StreamResponse:
        wheel = await self._cache.get(VERSION, lambda: asyncio.to_thread(build_wheel))
        tag = sha256(wheel).hexdigest()[:32]
        if is_known(request, tag):
            return web.Response(status=304, headers=build_cache_headers(tag))
        return await stream(request, wheel, {**build_cache_headers(tag), "Content-Type": BINARY})


def build_wheel(root: Path = ROOT) -> bytes:
    """Return the client wheel. The same files give the same bytes, so replicas agree."""
    config = tomllib.loads((root / "pyproject.toml").read_text(encoding="utf-8"))
    found = _list_installed() if root == PORTAL else _list_checkout(root, config)
    files = {
        name: path.read_bytes()
        for name, path in sorted(found)
        if path.suffix in SUFFIXES and "/." not in name and not name.startswith(SERVER_FOLDER) and path.is_file()
    }
    scripts = "".join(f"{name} = {target}\n" for name, target in config["project"]["scripts"].items())
    files |= {
        f"{DIST_INFO}/METADATA": _write_metadata(config["project"], config["tool"]["zarathustra"]["client"]),
        f"{DIST_INFO}/WHEEL": WHEEL_FILE,
        f"{DIST_INFO}/entry_points.txt": f"[console_scripts]\n{scripts}".encode(),
        f"{DIST_INFO}/LICENSE": (root / "LICENSE").read_bytes(),
    }
    return _compress({**files, f"{DIST_INFO}/RECORD": _write_record(files)})


def _list_installed() -> Iterator[tuple[str, Path]]:
    return ((path.relative_to(PACKAGE.parent).as_posix(), path) for path in PACKAGE.rglob("*"))


def _list_checkout(root: Path, config: Mapping[str, Any]) -> Iterator[tuple[str, Path]]:
    """Yield the listed files with their names in a wheel. A checkout may also hold a user's keys and test sets."""
    listed = (root / "tools/packaged_files.txt").read_text(encoding="utf-8").splitlines()
    moved = config["tool"]["hatch"]["build"]["targets"]["wheel"]["sources"]
    for name in (*listed, *(path.relative_to(root).as_posix() for path in root.glob(KERNELS))):
        source = next((folder for folder in moved if name.startswith(f"{folder}/")), "")
        yield moved.get(source, "") + name.removeprefix(source), root / name


def _write_metadata(project: Mapping[str, Any], client: Mapping[str, Any]) -> bytes:
    needed = [one for one in project["dependencies"] if re.split(r"[^\w.-]", one)[0] not in client["omit"]]
    lines = [
        "Metadata-Version: 2.1",
        f"Name: {project['name']}",
        f"Version: {VERSION}",
        f"Summary: {project['description']}",
        f"License: {project['license']}",
        f"Requires-Python: {client['requires-python']}",
        *(f"Requires-Dist: {one}" for one in needed),
    ]
    for extra in client["extras"]:
        lines.append(f"Provides-Extra: {extra}")
        lines += [f"Requires-Dist: {_limit_to_extra(one, extra)}" for one in _list_requirements(project, extra)]
    return "".join(f"{line}\n" for line in lines).encode()


def _list_requirements(project: Mapping[str, Any], extra: str) -> Iterator[str]:
    """Yield an extra's requirements. References to other extras are expanded, or pip could ask PyPI for our name."""
    for requirement in project["optional-dependencies"][extra]:
        if own := re.fullmatch(rf"{project['name']}\[(.*)\]", requirement):
            for other in own[1].split(","):
                yield from _list_requirements(project, other)
        else:
            yield requirement


def _limit_to_extra(requirement: str, extra: str) -> str:
    versions, _, marker = requirement.partition("; ")
    return f"{versions}; ({marker}) and extra == '{extra}'" if marker else f"{versions}; extra == '{extra}'"


def _write_record(files: Mapping[str, bytes]) -> bytes:
    digests = {name: urlsafe_b64encode(sha256(content).digest()).decode() for name, content in files.items()}
    rows = "".join(f"{name},sha256={digest.rstrip('=')},{len(files[name])}\n" for name, digest in digests.items())
    return f"{rows}{DIST_INFO}/RECORD,,\n".encode()


def _compress(files: Mapping[str, bytes]) -> bytes:
    with ZipFile(buffer := io.BytesIO(), "w") as archive:
        for name, content in files.items():
            member = ZipInfo(name)
            member.external_attr = 0o100644 << 16
            archive.writestr(member, content, ZIP_DEFLATED)
    return buffer.getvalue()
