"""Tests for the size-limited dict that keeps untrusted input from exhausting memory."""

from zarathustra.core.bounded_dict import BoundedDict


def test_oldest_entry_is_evicted_over_the_limit() -> None:
    newest = BoundedDict[str, int](2)
    newest["a"] = 1
    newest["b"] = 2
    newest["a"] = 3
    assert newest == {"a": 3, "b": 2}
    newest["c"] = 4
    assert newest == {"b": 2, "c": 4}
