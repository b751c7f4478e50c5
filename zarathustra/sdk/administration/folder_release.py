"""The record of what a release has written into a network's folder, which tells an administrator's edits from ours."""

import hashlib
import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Final

from packaging.version import Version

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.runtime.version import VERSION

RELEASE_FILE: Final = "release.json"
FORMAT: Final = "network-folder/1"


@dataclass(frozen=True)
class FolderRelease:
    """A release's version, the formats that it has enabled, and the hash of each file that it has copied."""

    version: str
    formats: tuple[str, ...]
    hashes: Mapping[str, str]

    def dump(self) -> str:
        return json.dumps({"format": FORMAT, **asdict(self)}, indent=2) + "\n"


# The first release with such folders wrote no record.
RELEASE_0_6: Final = FolderRelease(
    "0.6.0.dev0",
    (*(f"evaluator/{number}" for number in range(2, 7)), "float32", "architecture/2", "architecture/3"),
    {
        "Caddyfile": "a46df57ab70cd5f6",
        "alerts.yaml": "b068d13c1fff9fbf",
        "compose.operator.yaml": "bfc5363e6be2261c",
        "compose.private.yaml": "e8de47106ce4332e",
        "compose.yaml": "4449fda79799ce3c",
        "private.caddy": "9ce7872441eb5537",
        "prometheus.yaml": "bfa3ec5fe2083a58",
    },
)


def build_release(files: Mapping[str, str]) -> FolderRelease:
    """Build this release's record from the texts of its files."""
    return FolderRelease(VERSION, KNOWN_FORMATS, {name: hash_text(text) for name, text in files.items()})


def load_release(folder: Path) -> FolderRelease:
    """Read a folder's record. Raises Invalid(BAD_SETTING) if it is damaged, or from a later release than this one."""
    if not (path := folder / RELEASE_FILE).exists():
        return RELEASE_0_6
    try:
        document = json.loads(path.read_bytes())
        if document["format"] != FORMAT or Version(document["version"]) > Version(VERSION):
            problem = f"{folder} is from release {document['version']}, but this command is from {VERSION}"
            raise Invalid(Reason.BAD_SETTING, f"{problem}: install the later release")
        return FolderRelease(document["version"], tuple(document["formats"]), dict(document["hashes"]))
    except (ValueError, KeyError, TypeError) as error:
        raise Invalid(Reason.BAD_SETTING, f"{path} is damaged: restore it from a backup") from error


def hash_text(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]
