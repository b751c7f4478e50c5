import pytest

from tests.kit.scoring.arm import compare


@pytest.mark.usefixtures("emulated_arm")
def test_digests_on_emulated_arm_match_the_pinned_ones() -> None:
    assert compare() == []
