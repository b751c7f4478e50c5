"""Tests that sealing and opening a model allocate only their result. Operators' memory limits rely on that."""

import tracemalloc

from zarathustra.core.sealing import Recipients, Seller
from zarathustra.formats.sealed_model import derive_operator_key, open_model, seal_model

MODEL, KEY = b"weights!" * (1 << 19), b"k" * 32


def measure_copies(function, *arguments):
    tracemalloc.start()
    try:
        return function(*arguments), round(tracemalloc.get_traced_memory()[1] / len(MODEL))
    finally:
        tracemalloc.stop()


def test_sealing_and_opening_each_make_one_copy_of_a_model():
    recipients = Recipients(1, (derive_operator_key(KEY).public,))
    file, copies = measure_copies(seal_model, MODEL, KEY, Seller(bytes(20), 1, bytes(20)), recipients)
    assert copies == 1
    assert measure_copies(open_model, file, KEY) == (MODEL, 1)
