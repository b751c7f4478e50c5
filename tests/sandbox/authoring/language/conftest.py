from importlib import import_module

import pytest

from tools import models


@pytest.fixture(scope="module")
def kit():
    """The helpers that import transformers. They need no download, and guard scores, so they run in the gate."""
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(models.install_packages())
        yield import_module("tests.kit.language_models")
