"""Loads and saves a user's network file. Its format is in `runtime.network_file`, because services read it too."""

from pathlib import Path
from typing import Final

from zarathustra.core.config_files import decode_text
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.reading import read_file
from zarathustra.files.user_files import write_file
from zarathustra.runtime.network_file import (
    DEFAULT_ENGINES,
    DEVELOPMENT_CHAINS,
    IPFS_NAMES,
    PROCESSOR_ENGINES,
    Network,
    NetworkFile,
    dump_network,
    parse_network_file,
)

__all__ = [
    "DEFAULT_ENGINES",
    "DEVELOPMENT_CHAINS",
    "IPFS_NAMES",
    "MAX_NETWORK_BYTES",
    "PROCESSOR_ENGINES",
    "Network",
    "NetworkFile",
    "dump_network",
    "load_network",
    "load_network_file",
    "parse_network_file",
    "save_network",
]

MAX_NETWORK_BYTES: Final = 256 * 1024


def load_network(path: Path) -> Network:
    """Load a network's endpoints and contract addresses from a network file. Raises Invalid if it is unusable."""
    return load_network_file(path).network


def load_network_file(path: Path) -> NetworkFile:
    """Read and parse a network file. Raises Invalid if it is unreadable, too large or malformed."""
    raw = read_file(path, max_bytes=MAX_NETWORK_BYTES)
    try:
        return parse_network_file(decode_text(raw), path.parent)
    except ValueError as error:
        raise Invalid(Reason.BAD_SETTING, "cannot read the network file", path=path, cause=error) from error


def save_network(file: NetworkFile, path: Path) -> None:
    """Write a network file to `path` as JSON, atomically."""
    write_file(path, dump_network(file).encode())
