"""Finds the npm packages that browser tests need, in `services/portal/wallet`."""

from pathlib import Path
from typing import Final

import pytest

from tests.kit.paths import ROOT

WALLET: Final = ROOT / "services" / "portal" / "wallet"


def find_package(name: str) -> Path:
    """Return the folder of an npm package. Skips the test if it is not installed."""
    folder = WALLET / "node_modules" / name
    if not folder.exists():
        pytest.skip(f"no {name}: run `npm ci` in services/portal/wallet")
    return folder
