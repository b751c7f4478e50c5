"""How long a visitor waits for its place: `python -m benchmarks.competitions.browser_entry`

Chromium submits 250,000 predictions to a portal and two relayers in this process, on anvil. The clock starts when the
file is chosen, on a newly loaded page. The peer is the command line's conversion of the same file, without any request.
"""

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import numpy as np
import psutil

from devnet.parts.anvil import Anvil
from tests.kit.chain.competition import PRIZE_TERMS
from tests.kit.chain.market import deploy_record, open_market
from tests.kit.portal.uploads import UploadScene, open_upload_scene
from tests.kit.prediction_files import build, get_template, make_solution
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.kinds.predictions.entries import convert_predictions

ROWS: Final = 250_000
RUNS: Final = 3


async def run(folder: Path) -> None:
    solution, file = make_solution(ROWS), folder / "predictions.csv"
    draft = build(folder, solution, metric="auc", prize="1 ETH")
    async with Anvil(log_file=folder / "anvil.log") as chain, HttpRpc([chain.url]) as rpc:
        market = open_market(rpc, await deploy_record(rpc))
        await market.register_operators()
        async with open_upload_scene(market, chain.url, folder, draft, PRIZE_TERMS, batch_seconds=5.0) as scene:
            for seed in range(RUNS):
                noise = np.random.default_rng(seed).normal(size=ROWS)
                solution.assign(churn=solution["churn"] + noise).to_csv(file, index=False)
                await submit(scene, file)
    with measure("command line, conversion only"):
        convert_predictions(file, get_template(draft))


async def submit(scene: UploadScene, file: Path) -> None:
    tab = scene.visitor.tab
    await scene.visitor.open("/projects/1/enter")
    with measure("browser, until two relayers have the entry"):
        with measure("browser, until the place shows"):
            await tab.set_input_files("[name=predictions]", file)
            await tab.fill("[name=payee]", "0x" + "42" * 20)
            await tab.press("[name=payee]", "Enter")
            await tab.wait_for_selector("#upload-place")
        await tab.wait_for_selector("#upload-text.good")


@contextmanager
def measure(label: str) -> Iterator[None]:
    def read_clocks() -> list[float]:
        browser = [one for one in psutil.Process().children(recursive=True) if "chrom" in one.name()]
        return [time.perf_counter(), sum(sum(one.cpu_times()[:4]) for one in browser), time.process_time()]

    before = read_clocks()
    yield
    wall, browser, python = np.subtract(read_clocks(), before)
    print(f"{label}: {wall:.1f} s; CPU time: {browser:.1f} s in Chromium, {python:.1f} s in Python", flush=True)


if __name__ == "__main__":
    with TemporaryDirectory() as temporary:
        asyncio.run(run(Path(temporary)))
