"""Tests that operators' environments have every package that a Python evaluator may import."""

import re
import sys

import pytest

from tests.kit.paths import ROOT
from zarathustra.formats.python_imports import EXTENDED_IMPORTS


@pytest.mark.parametrize("lock", ["runtime.txt", "python.txt"], ids=["images", "demo"])
def test_lock_file_has_all_that_an_evaluator_may_import(lock: str) -> None:
    locked = re.findall(r"^([\w-]+)==", (ROOT / "locks" / lock).read_text(), re.MULTILINE)
    packages = {name.partition(".")[0] for name in EXTENDED_IMPORTS}
    assert packages.difference(sys.stdlib_module_names, locked) == {"zarathustra"}
