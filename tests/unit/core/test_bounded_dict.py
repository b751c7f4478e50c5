"""Tests for the size-limited dict that keeps untrusted input from exhausting memory."""

from zarathustra.core.bounded_dict import BoundedDict


def test_newest__more_than_the_limit__the_oldest_is_forgotten() -> None:
    newest = BoundedDict[str, int](2)
    newest["a"] = 1
    newest["b"] = 2
    newest["a"] = 3
    assert newest == {"a": 3, "b": 2}
    newest["c"] = 4
    assert newest == {"b": 2, "c": 4}
