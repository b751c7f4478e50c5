"""Fixtures for the relayer's tests."""

from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest
import pytest_asyncio

from tests.kit.chain.competition import PRIZE_TERMS, Contest, prepare_contest
from tests.kit.chain.market import TestMarket
from tests.kit.relayer import BOARD_ARTEFACTS


@pytest_asyncio.fixture
async def prepared(market: TestMarket, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Contest]:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    async with prepare_contest(market, tmp_path) as contest:
        yield replace(contest, artefacts=BOARD_ARTEFACTS)


@pytest_asyncio.fixture
async def contest(prepared: Contest) -> Contest:
    return await prepared.publish(PRIZE_TERMS)
