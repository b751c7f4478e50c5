"""The secrets that keep a competition's public hashes and row order from revealing hidden labels."""

import hashlib
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES, MAX_TEST_SET_BYTES
from zarathustra.drafting.options import Secrets
from zarathustra.drafting.tensors import INPUT
from zarathustra.files.arrays import decode_arrays, encode_data_set
from zarathustra.files.reading import read_file
from zarathustra.formats.metadata import LeaderboardSplit
from zarathustra.formats.preprocessing import Array
from zarathustra.formats.release_key import find_key_pair
from zarathustra.formats.tensor_file import add_metadata, read_metadata
from zarathustra.sdk.projects.folder import locate_leaderboard_labels, locate_test_set
from zarathustra.store.unixfs import compute_cid

SALT: Final = "salt"


def load_secrets(folder: Path) -> Secrets:
    """Return the secrets that an earlier run left beside a project folder, or else new ones.

    A repeated run thus writes the same files. Other rows never get these secrets, because the files are not replaced.
    """
    found, test_set = Secrets(), locate_test_set(folder)
    with suppress(Invalid):
        if key := find_key_pair(read_file(test_set, max_bytes=MAX_TEST_SET_BYTES)):
            found = replace(found, release_key=key)
    with suppress(Invalid):
        if salt := read_metadata(read_file(locate_leaderboard_labels(test_set), max_bytes=MAX_DATA_BYTES)).get(SALT):
            found = replace(found, labels_salt=salt)
    return found


def seal_leaderboard(
    rows: Mapping[str, Array], salt: str, input_names: Sequence[str] = (INPUT,)
) -> tuple[LeaderboardSplit, bytes, bytes]:
    """Return the metadata entry of the leaderboard's rows, the public file of inputs, and the salted file of labels.

    The salt decides the order. A row's position could otherwise tell where it stood in the owner's data, which may be
    sorted by its target.
    """
    order = _derive_order(salt, len(rows[input_names[0]]))
    shuffled = {name: values[order] for name, values in rows.items()}
    inputs = encode_data_set({name: shuffled.pop(name) for name in input_names})
    labels = add_metadata(encode_data_set(shuffled), {SALT: salt})
    return LeaderboardSplit(len(order), compute_cid(inputs), compute_cid(labels)), inputs, labels


def unseal_leaderboard(inputs: bytes, labels: bytes) -> dict[str, Array]:
    """Return the leaderboard's rows in the order of the split, which keeps groups together and times ascending."""
    rows, salt = decode_arrays(inputs) | decode_arrays(labels), read_metadata(labels).get(SALT)
    if salt is None:  # release 0.4.0 did not shuffle
        return rows
    return {name: values[np.argsort(_derive_order(salt, len(values)))] for name, values in rows.items()}


def _derive_order(salt: str, rows: int) -> Array:
    return np.argsort(np.frombuffer(hashlib.shake_256(salt.encode()).digest(8 * rows), "<u8"), kind="stable")
