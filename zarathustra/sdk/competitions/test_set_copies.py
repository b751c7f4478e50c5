"""Private local copies of test sets, named by their seal: the hash that is published on chain.

An owner needs a copy to release the test set weeks after publishing. A contributor who claims the prize needs one to
give to the operators even if the owner has stopped serving it.
"""

from contextlib import suppress
from pathlib import Path

from zarathustra.core.errors import Invalid
from zarathustra.core.keccak import keccak
from zarathustra.core.limits import MAX_TEST_SET_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.files.reading import read_file
from zarathustra.store.cid import parse_cid
from zarathustra.store.unixfs import compute_cid
from zarathustra.system.atomic_files import PRIVATE, replace_file


def compute_seal(test_set: bytes) -> bytes:
    """Return the hash commitment to a hidden test set, which fixes the test set on chain without revealing its CID."""
    return keccak(parse_cid(compute_cid(test_set)).digest)


class LocalTestSetStore:
    """A folder of test sets that only the user can read."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def keep(self, test_set: bytes) -> Path:
        """Store a test set durably and return its file. Raises Invalid(UNREADABLE)."""
        path = self._locate(compute_seal(test_set))
        try:
            self._folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            replace_file(path, test_set, mode=PRIVATE)
        except OSError as error:
            raise Invalid(Reason.UNREADABLE, "cannot save the test set", path=path, cause=error.strerror) from error
        return path

    def find(self, seal: bytes) -> bytes | None:
        """Return the local copy of the test set whose on-chain hash is `seal`, or None if it is missing or damaged."""
        with suppress(Invalid):
            content = read_file(self._locate(seal), max_bytes=MAX_TEST_SET_BYTES)
            if compute_seal(content) == seal:
                return content
        return None

    def forget(self, seal: bytes) -> None:
        """Delete the local copy of a test set, if there is one."""
        with suppress(OSError):  # it only takes up space
            self._locate(seal).unlink()

    def _locate(self, seal: bytes) -> Path:
        return self._folder / f"{seal.hex()}.safetensors"
