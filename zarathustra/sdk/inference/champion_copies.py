"""Local copies of a project's champion and of the other files that `predict` needs.

Operators keep a finished project only while their archives have room. Each project has a folder here, with the files
of the champion that was last loaded. A file's name is its CID, which the download verified, and its SHA-256, which
reveals later damage whatever chunking the CID was computed with.
"""

import hashlib
from contextlib import suppress
from pathlib import Path

from zarathustra.chain.port import Deployment
from zarathustra.core.errors import Invalid
from zarathustra.core.types import Cid, ProjectId
from zarathustra.files.reading import read_file
from zarathustra.store.cid import canonical_cid
from zarathustra.store.port import ArtefactReader
from zarathustra.system.atomic_files import PRIVATE, replace_file
from zarathustra.system.config_folder import find_folder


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

    def save(self) -> None:
        """Write the downloaded files, and then delete those that were not asked for. Raises OSError."""
        self._folder.mkdir(parents=True, exist_ok=True)
        for path, content in self._downloaded.items():
            replace_file(path, content, mode=PRIVATE)
        for path in set(self._folder.glob("b*")) - self._used - self._downloaded.keys():  # not others' temporary files
            path.unlink(missing_ok=True)

    def _locate(self, cid: Cid, content: bytes) -> Path:
        return self._folder / f"{cid}.{hashlib.sha256(content).hexdigest()}"


def locate_champion_copy(deployment: Deployment, project_id: ProjectId, champion: int | None = None) -> Path:
    """Return the folder for a project's copies. Raises Invalid(BAD_SETTING) if the user has no home folder."""
    market = deployment.get_market(project_id).address
    suffix = "" if champion is None else f"-{champion}"  # an earlier champion must not replace the current one's copy
    return find_folder() / "champions" / f"{deployment.chain_id}-{market.hex()[:8]}-{project_id}{suffix}"
