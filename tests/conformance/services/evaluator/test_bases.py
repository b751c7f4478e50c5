"""Tests that the evaluator service, its metrics and `operator doctor` notice a missing or damaged base model."""

from pathlib import Path
from types import SimpleNamespace

import aiohttp
import pytest

from tests.kit.bases import write_tiny_base
from tests.kit.scoring.evaluator_service import run_evaluator
from zarathustra.cli.operator.checks import Setup, check_bases
from zarathustra.core.errors import Invalid
from zarathustra.scoring.bases import BaseFolder
from zarathustra.sdk.bases import pin_base, prepare_base


async def count_missing(address: str) -> float:
    async with aiohttp.ClientSession() as session, session.get(f"http://{address}/metrics") as response:
        lines = (await response.text()).splitlines()
    (line,) = (line for line in lines if line.startswith("zarathustra_evaluator_missing_bases "))
    return float(line.split()[1])


async def test_base_is_reported_until_it_is_prepared_and_again_once_it_is_damaged(tmp_path: Path) -> None:
    base, source = pin_base(write_tiny_base(tmp_path / "tiny"))
    async with run_evaluator(tmp_path / "socket", BASES=base.name, BASES_FOLDER=str(tmp_path / "bases")) as address:
        setup = Setup(None, SimpleNamespace(bases=(base.name,), max_tflop=48), None, None, f"tcp:{address}")
        with pytest.raises(Invalid, match=f"lacks {base.name}"):
            await check_bases(setup)
        assert await count_missing(address) == 1

        prepared = prepare_base(base, source, BaseFolder(tmp_path / "bases"))
        assert await check_bases(setup) == "tiny"
        assert await count_missing(address) == 0

        setup.network.max_tflop = 49
        with pytest.raises(Invalid, match=r"MAX_TFLOP is 48.*set MAX_TFLOP=49"):
            await check_bases(setup)

        (prepared / "tokenizer.json").write_text("{}")
        with pytest.raises(Invalid, match="damaged"):
            await check_bases(setup)
        assert await count_missing(address) == 1
