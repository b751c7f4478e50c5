"""Golden tests for the exact engine's output bits. Any change to them requires a new engine version."""

from zarathustra.legacy.exact_engine.digest import DIGESTS, ENGINE, compute_digests, name_engine


def test_digests_on_this_machine_match_the_pinned_ones() -> None:
    assert compute_digests() == DIGESTS
    assert name_engine() == ENGINE
