import sys
from importlib import import_module

import pytest

from tools import models


@pytest.fixture(scope="module")
def kit():
    """The helpers that import transformers. They need no download, and guard scores, so they run in the gate."""
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(models.install_packages())
        if "transformers" not in sys.modules:  # an earlier test may have imported the older hub client of `.venv`
            for name in [name for name in sys.modules if name.partition(".")[0] == "huggingface_hub"]:
                del sys.modules[name]
        yield import_module("tests.kit.language_models")
