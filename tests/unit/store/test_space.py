"""Boundary tests for the embedded store's quota and its minimum of free disk space."""

import shutil
from pathlib import Path

import pytest

from zarathustra.core.errors import Retry
from zarathustra.store.space import Space, SpaceLimits
from zarathustra.store.unixfs import MAX_BLOCK_BYTES


class SpaceOn(Space):
    """A `Space` on a fake disk with a fixed number of free bytes."""

    def __init__(self, free: int, *, quota: int, used: int = 0) -> None:
        super().__init__(Path(), SpaceLimits(quota_bytes=quota, min_free_bytes=100), used_bytes=used)
        self._free = free

    def free_bytes(self) -> int:
        return self._free


LARGE, ROOM = 1 << 40, MAX_BLOCK_BYTES + 100


@pytest.mark.parametrize(
    ("space", "is_full"),
    [
        (SpaceOn(ROOM, quota=LARGE), False),
        (SpaceOn(ROOM - 1, quota=LARGE), True),
        (SpaceOn(LARGE, quota=MAX_BLOCK_BYTES + 7, used=7), False),
        (SpaceOn(LARGE, quota=MAX_BLOCK_BYTES + 7, used=8), True),
    ],
    ids=["disk has room", "disk has a byte less", "quota has room", "quota has a byte less"],
)
def test_store_is_full_when_the_largest_block_no_longer_fits(space: SpaceOn, is_full: bool) -> None:
    assert space.is_full == is_full
    if is_full:
        with pytest.raises(Retry, match=r"^store_full:"):
            space.reserve(MAX_BLOCK_BYTES)
    else:
        space.reserve(MAX_BLOCK_BYTES)


def test_free_bytes_match_the_real_file_system(tmp_path: Path) -> None:
    """Free space is the number of free disk blocks times the block size."""
    free = Space(tmp_path, SpaceLimits(), used_bytes=0).free_bytes()
    assert free == pytest.approx(shutil.disk_usage(tmp_path).free, abs=1 << 30)
