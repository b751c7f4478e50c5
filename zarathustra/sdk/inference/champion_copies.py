"""Local copies of a project's champion and of the other files that `predict` and `export` need.

Operators keep a finished project only while their archives have room. Each project has a folder here, with the files
of the champion that was last loaded. A file's name is its CID, which the download verified, and its SHA-256, which
reveals later damage whatever chunking the CID was computed with.
"""

import hashlib
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Final, cast

from zarathustra.chain.port import Deployment
from zarathustra.core.errors import Invalid
from zarathustra.core.types import Cid, ProjectId
from zarathustra.files.reading import read_file
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.files import NetworkFiles
from zarathustra.store.cid import canonical_cid
from zarathustra.store.port import ArtefactReader
from zarathustra.system.atomic_files import PRIVATE, replace_file
from zarathustra.system.config_folder import find_folder
from zarathustra.telemetry.user_warnings import warn_user

INDEX_FILE: Final = "champion"  # has the number of the submission whose files the folder holds


class ChampionCopy:
    """An `ArtefactReader` that prefers one project's local files, and remembers what it was asked for."""

    def __init__(self, folder: Path, network: ArtefactReader) -> None:
        self._folder = folder
        self._network = network
        self._used: set[Path] = set()
        self._downloaded: dict[Path, bytes] = {}

    async def fetch(self, cid: Cid | str, *, max_bytes: int) -> bytes:
        """Return a file from the folder, or else from the network."""
        name = canonical_cid(cid)
        for path in self._folder.glob(f"{name}.*"):
            with suppress(Invalid):
                content = read_file(path, max_bytes=max_bytes)
                if path == self._locate(name, content):
                    self._used.add(path)
                    return content
        content = await self._network.fetch(cid, max_bytes=max_bytes)
        self._downloaded[self._locate(name, content)] = content
        return content

    def save(self, champion: int) -> None:
        """Write the downloaded files, and then delete an earlier champion's. Raises OSError.

        While the champion stays the same, all files stay, because `predict` and `export` need different ones.
        """
        self._folder.mkdir(parents=True, exist_ok=True)
        for path, content in self._downloaded.items():
            replace_file(path, content, mode=PRIVATE)
        index_file, index = self._folder / INDEX_FILE, str(champion).encode()
        if index_file.exists() and index_file.read_bytes() == index:
            return
        for path in set(self._folder.glob("b*")) - self._used - self._downloaded.keys():  # not others' temporary files
            path.unlink(missing_ok=True)
        replace_file(index_file, index, mode=PRIVATE)

    def _locate(self, cid: Cid, content: bytes) -> Path:
        return self._folder / f"{cid}.{hashlib.sha256(content).hexdigest()}"


@asynccontextmanager
async def use_champion_copy(reader: Reader, project_id: ProjectId, champion: int | None) -> AsyncIterator[Reader]:
    """Yield a reader that prefers the local copy, and add its downloads to that unless the block raises."""
    try:
        copy = ChampionCopy(_locate_copy(reader.deployment, project_id, champion), reader.artefacts)
    except Invalid:  # there is no home folder, as in some containers
        yield reader
        return
    if champion is None:
        champion = (await reader.market.fetch_stored_project(project_id)).champion_index
    yield replace(reader, artefacts=cast("NetworkFiles", copy))
    try:
        copy.save(champion)
    except OSError as error:
        warn_user(f"The model cannot be kept on this machine, so it will be downloaded again next time: {error}.")


def _locate_copy(deployment: Deployment, project_id: ProjectId, champion: int | None) -> Path:
    """Return the folder for a project's copies. Raises Invalid(BAD_SETTING) if the user has no home folder."""
    market = deployment.get_market(project_id).address
    suffix = "" if champion is None else f"-{champion}"  # an earlier champion must not replace the current one's copy
    return find_folder() / "champions" / f"{deployment.chain_id}-{market.hex()[:8]}-{project_id}{suffix}"
