"""Shortens the slow steps that these tests only pass through."""

from collections.abc import Iterator

import pytest

from zarathustra.kinds.table import baseline


@pytest.fixture(autouse=True, scope="module")
def quick_steps() -> Iterator[None]:
    """Train short baselines. Forked commands are not affected."""
    fewest = baseline.ROUNDS[0]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(baseline, "ROUNDS", (fewest, fewest))
        patch.setattr(baseline, "UNTUNED_ROUNDS", fewest)
        yield
