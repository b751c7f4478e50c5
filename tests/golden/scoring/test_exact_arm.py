import pytest

from benchmarks.exact.arm import compare, is_installed


@pytest.mark.skipif(not is_installed(), reason="no emulated ARM: `python -m benchmarks.exact.arm` installs it")
def test_digests_on_emulated_arm_match_the_pinned_ones() -> None:
    assert compare() == []
