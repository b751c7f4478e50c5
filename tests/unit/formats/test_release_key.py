"""Tests for the release key: its place in the test set, and the encryption of entries."""

from itertools import product

import numpy as np
import pytest
from safetensors.numpy import load, save

from zarathustra.core.errors import Invalid
from zarathustra.formats.release_key import (
    OVERHEAD_BYTES,
    decrypt_entry,
    embed_private_key,
    encrypt_entry,
    find_private_key,
    generate_key_pair,
)
from zarathustra.formats.tensor_file import read_tensors

KEY, OTHER = generate_key_pair(), generate_key_pair()
ROWS = save({"x": np.arange(3, dtype="<f4")})
MODEL, SALT = b"the weights of a model", bytes(range(32))


def test_released_test_set_decrypts_an_entry() -> None:
    ciphertext = encrypt_entry(KEY.public, MODEL, SALT)
    private_key = find_private_key(embed_private_key(ROWS, KEY.private), KEY.public)

    assert private_key is not None
    assert decrypt_entry(private_key, ciphertext) == (MODEL, SALT)
    assert len(ciphertext) == len(MODEL) + OVERHEAD_BYTES
    assert MODEL not in ciphertext


def test_encryption_is_repeatable_but_never_reuses_an_ephemeral_key() -> None:
    assert encrypt_entry(KEY.public, MODEL, SALT) == encrypt_entry(KEY.public, MODEL, SALT)
    inputs = product((KEY.public, OTHER.public), (MODEL, b"another"), (SALT, bytes(32)))
    assert len({encrypt_entry(*one)[:32] for one in inputs}) == 8


def test_key_leaves_the_rows_readable() -> None:
    test_set = embed_private_key(ROWS, KEY.private)

    assert load(test_set)["x"].tolist() == [0, 1, 2]
    assert read_tensors(test_set, {"x": (3,)}, {"F32": np.dtype("<f4")})["x"].flags.aligned


def test_missing_malformed_or_foreign_key_is_not_found() -> None:
    for test_set in (b"", ROWS, embed_private_key(ROWS, b"short"), embed_private_key(ROWS, OTHER.private)):
        assert find_private_key(test_set, KEY.public) is None


def test_damaged_or_foreign_entry_is_rejected() -> None:
    for ciphertext in (b"", encrypt_entry(KEY.public, MODEL, SALT)[:-1], encrypt_entry(OTHER.public, MODEL, SALT)):
        with pytest.raises(Invalid):
            decrypt_entry(KEY.private, ciphertext)


@pytest.mark.parametrize("public_key", [b"short", bytes(32)], ids=["short", "low order"])
def test_unusable_public_key_is_rejected(public_key: bytes) -> None:
    with pytest.raises(Invalid, match="not a valid public key"):
        encrypt_entry(public_key, MODEL, SALT)
