from importlib import import_module

import pytest

from tools import models


@pytest.fixture(scope="module")
def kit():
    """The helpers that import Gymnasium and Stable-Baselines3.

    The fixture `model_packages` would move these tests to the nightly run, but they guard scores and statistics.
    """
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(models.install_packages())
        yield import_module("tests.kit.environments")
