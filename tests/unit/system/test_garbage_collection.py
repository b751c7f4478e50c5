"""Tests that a service collects garbage rarely while it starts, and as usual afterwards."""

import subprocess
import sys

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


def test_service_restores_the_threshold_after_its_imports() -> None:
    printed = subprocess.check_output([sys.executable, "-c", SERVICE], cwd=ROOT, text=True)  # noqa: S603
    usual, importing, running = map(int, printed.split())
    assert running == usual < importing == RARE_THRESHOLD
