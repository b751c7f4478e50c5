"""Tests for the Landlock ruleset of every kernel ABI version. `tests/sandbox` tests the real sandbox."""

import struct

import pytest

from zarathustra.core.errors import Retry
from zarathustra.sandbox.isolation import build_ruleset


@pytest.mark.parametrize(
    ("abi", "rights"),
    [
        (1, [0x1FFF]),
        (2, [0x3FFF]),  # adds moving files between folders
        (3, [0x7FFF]),  # adds truncation
        (4, [0x7FFF, 0b11]),  # adds TCP
        (5, [0xFFFF, 0b11]),  # adds ioctl on devices
        (6, [0xFFFF, 0b11, 0b11]),  # adds abstract sockets and signals
        (9, [0xFFFF, 0b11, 0b11]),
    ],
)
def test_ruleset_has_exactly_the_access_rights_of_the_landlock_abi(abi: int, rights: list[int]) -> None:
    """The kernel rejects the whole ruleset if it contains a single unknown right."""
    assert build_ruleset(abi) == struct.pack(f"={len(rights)}Q", *rights)


@pytest.mark.parametrize("abi", [-1, 0])
def test_kernel_without_landlock_is_rejected(abi: int) -> None:
    with pytest.raises(Retry):
        build_ruleset(abi)
