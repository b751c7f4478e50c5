"""Skips tests that need geth if it is not installed."""

import pytest

from devnet.parts.geth import GethError, find_geth


def skip_without_geth() -> None:
    """Skip the calling test if geth is not installed."""
    try:
        find_geth()
    except GethError as error:
        pytest.skip(str(error))
