from importlib import import_module

import pytest


@pytest.fixture(scope="session")
def kit(model_packages):
    """The helpers that import Gymnasium and Stable-Baselines3."""
    return import_module("tests.kit.environments")
