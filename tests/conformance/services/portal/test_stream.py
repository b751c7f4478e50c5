"""Tests that a page reopens its event stream after an HTTP error, which browsers do not do by themselves."""

import json
import subprocess
import sys
from pathlib import Path

from tests.kit.paths import ROOT

NODE = Path(sys.executable).with_name("node")
SCRIPT = ROOT / "services/portal/pages/static/portal.js"


def test_page_reconnects_with_backoff_and_reloads_for_a_new_release() -> None:
    command = [NODE, Path(__file__).with_name("stream.mjs"), SCRIPT]
    done = subprocess.run(command, capture_output=True, text=True, check=True)  # noqa: S603  # our own arguments
    assert json.loads(done.stdout) == {"left": 0, "waits": [5, 10, 20, 40, 60, 60], "streams": 7, "reloads": 1}
