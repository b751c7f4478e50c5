"""Tests that the client imports on non-Linux systems, and that features that need the sandbox say so."""

import subprocess
import sys

import pytest
from click.testing import CliRunner

from tests.kit.paths import ROOT
from zarathustra.cli.main import cli
from zarathustra.core.errors import ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.sandbox.process import start_sandboxed

pytestmark = pytest.mark.torch  # the program below imports the whole SDK

# Hides the modules and names that Python lacks on Windows, then imports everything that a client may load.
PROGRAM = """
import asyncio, importlib, os, pkgutil, sys
for name in ("fcntl", "grp", "pwd", "resource", "termios"):
    sys.modules[name] = None
for name in ("O_DIRECTORY", "fork", "geteuid", "getuid"):
    delattr(os, name)
for name in ("zarathustra.cli", "zarathustra.sdk"):
    package = importlib.import_module(name)
    for module in pkgutil.walk_packages(package.__path__, name + "."):
        if not module.name.endswith("__main__"):
            importlib.import_module(module.name)
"""


def test_clients_import_without_unix_only_modules() -> None:
    ended = subprocess.run([sys.executable, "-c", PROGRAM], check=False, cwd=ROOT, capture_output=True, text=True)  # noqa: S603  our own interpreter
    assert (ended.returncode, ended.stderr) == (0, "")


async def test_sandbox_reports_that_it_requires_linux(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "platform", "darwin")
    with pytest.raises(ZarathustraError, match="requires Linux") as caught:
        await start_sandboxed("zarathustra.scoring.worker", {})
    assert caught.value.reason is Reason.SANDBOX_UNAVAILABLE


@pytest.mark.parametrize(
    ("arguments", "words"), [(["devnet", "demo"], "needs Linux"), (["run", "indexer"], "use Linux")]
)
def test_services_and_devnet_on_windows_say_that_they_need_linux(
    monkeypatch: pytest.MonkeyPatch, arguments: list[str], words: str
) -> None:
    monkeypatch.setattr(sys, "platform", "win32")
    ended = CliRunner().invoke(cli, arguments)
    assert words in str(ended.exception)
