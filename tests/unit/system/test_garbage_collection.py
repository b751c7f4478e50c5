"""Tests that programs collect garbage rarely while they start, and at exit only if a library needs that."""

import subprocess
import sys

import pytest

from tests.kit.paths import ROOT
from zarathustra.system.garbage_collection import RARE_THRESHOLD

SERVICE = """
import asyncio, dataclasses, gc
print(gc.get_threshold()[0])
import services
from zarathustra.runtime import lifecycle
print(gc.get_threshold()[0])

async def start(settings, runtime):
    await asyncio.sleep(0)
    print(gc.get_threshold()[0])

lifecycle.IMPORT_SECONDS = 0
lifecycle.run_service("test", dataclasses.make_dataclass("Settings", []), start, environ={})
"""
COMMAND = """
import atexit, gc, sys
atexit.register(lambda: print(gc.get_freeze_count() > 1_000))
sys.modules[sys.argv[1]] = sys
from zarathustra.system.garbage_collection import collect_rarely
collect_rarely()
"""


def test_service_restores_the_threshold_after_its_imports() -> None:
    printed = subprocess.check_output([sys.executable, "-c", SERVICE], cwd=ROOT, text=True)  # noqa: S603
    usual, importing, running = map(int, printed.split())
    assert running == usual < importing == RARE_THRESHOLD


@pytest.mark.parametrize(("library", "is_skipped"), [("other", "True"), ("triton", "False")])
def test_last_collection_is_skipped_unless_a_library_would_report_leaks(library, is_skipped) -> None:
    printed = subprocess.check_output([sys.executable, "-c", COMMAND, library], cwd=ROOT, text=True)  # noqa: S603
    assert printed.strip() == is_skipped
