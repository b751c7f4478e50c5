from importlib import import_module

import pytest

from tools import models
from zarathustra.authoring.environments import aging, independence, own_score, replay


@pytest.fixture(scope="module")
def kit():
    """The helpers that import Gymnasium and Stable-Baselines3.

    The fixture `model_packages` would move these tests to the nightly run, but they guard scores and statistics.
    """
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(models.install_packages())
        # Few episodes, whose number does not depend on the clock.
        for module, episodes in ((independence, 16), (own_score, 12), (replay, 16), (aging, 16)):
            patch.setattr(module, "SECONDS", float("inf"))
            patch.setattr(module, "MAX_EPISODES", episodes)
        yield import_module("tests.kit.environments")
