"""Shortens the slow steps that these tests only pass through."""

from collections.abc import Iterator

import pytest

from zarathustra.kinds.table import baseline
from zarathustra.signing import keystore


@pytest.fixture(autouse=True, scope="module")
def quick_steps() -> Iterator[None]:
    """Train short baselines, and stretch passwords little. Forked commands are not affected."""
    encrypt, fewest = keystore._encrypt, baseline.ROUNDS[0]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(baseline, "ROUNDS", (fewest, fewest))
        patch.setattr(baseline, "UNTUNED_ROUNDS", fewest)
        patch.setattr(keystore, "_encrypt", lambda *given: encrypt(*given[:-1], keystore.KeystoreCost.DEVELOPMENT))
        yield
