"""Times the website's steps in Chromium. The servers' time includes anvil, the browser's driver and idle polling."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np
import psutil

from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR
from tests.kit.portal.uploads import UploadScene
from tests.kit.portal.visitor import Visitor
from tests.kit.prediction_files import build, make_solution
from zarathustra.authoring.competitions.drafts import Draft
from zarathustra.signing.ecdsa import compute_address
from zarathustra.telemetry.child_processes import read_cpu_seconds

PREDICTIONS: Final = 25_000
DOWNLOAD: Final = "(url) => Object.assign(document.createElement('a'), { href: url, download: '' }).click()"


class Predictions(NamedTuple):
    """A competition on prediction files, and an entry for it."""

    draft: Draft
    file: Path
    rows: int


def write_predictions(folder: Path, scale: int) -> Predictions:
    rows, file = scale * PREDICTIONS, folder / "predictions.csv"
    solution = make_solution(rows)
    solution.assign(churn=solution["churn"] + np.random.default_rng(0).normal(size=rows)).to_csv(file, index=False)
    return Predictions(build(folder, solution, metric="auc", prize="1 ETH"), file, rows)


async def time_project(scene: UploadScene, project_id: int, downloads: Sequence[str]) -> None:
    """Open a project's page, and download its files for the first time, when the portal has not computed them yet."""
    visitor, page = scene.visitor, f"/projects/{project_id}"
    await visitor.site.wait_for(f"/v1{page}", '"champion_cid":"')
    _print_heading(f"{page} on the website")
    with _measure("project page"):
        await visitor.open(page)
    for name in downloads:
        with _measure(f"download {name}"):
            async with visitor.tab.expect_download() as started:
                await visitor.tab.evaluate(DOWNLOAD, f"{page}/files/{name}")
            await (await started.value).path()


async def time_wallet_entry(scene: UploadScene, project_id: int, model: Path) -> None:
    """Submit a model with a wallet, from choosing it until it is sealed, uploaded and offered."""
    guest, account = scene.visitor, compute_address(ACCOUNTS[CONTRIBUTOR])
    user = await Visitor.create(await scene.open_device(), guest.site, account, guest.wallet.node_url, guest.folder)
    await user.open(f"/projects/{project_id}/enter")
    await user.tab.get_by_label("Lowest reward that you accept").fill("0")
    with _measure("submit with a wallet"):
        await user.tab.get_by_label("Model file").set_input_files(model)
        await user.tab.click("form[data-action] button")
        await user.finish("Pay the bond", "Offer the entry", result="is offered")


async def time_entry(scene: UploadScene, predictions: Predictions) -> None:
    """Submit a file of predictions, from choosing it until both relayers have it."""
    tab = scene.visitor.tab
    await scene.visitor.open("/projects/1/enter")
    _print_heading(f"{predictions.rows:,} predictions")
    with _measure("submit"):
        await tab.set_input_files("[name=predictions]", predictions.file)
        await tab.fill("[name=payee]", "0x" + "42" * 20)
        await tab.press("[name=payee]", "Enter")
        await tab.wait_for_selector("#upload-text.good")


def _print_heading(text: str) -> None:
    print(f"\n{text:<44}{'browser':>9}{'servers':>9}")


@contextmanager
def _measure(label: str) -> Iterator[None]:
    before = _read_browser_seconds(), read_cpu_seconds()
    yield
    browser, total = np.subtract((_read_browser_seconds(), read_cpu_seconds()), before)
    print(f"  {label:<42}{browser:9.2f}{total - browser:9.2f}", flush=True)


def _read_browser_seconds() -> float:
    processes = (process for process in psutil.Process().children(recursive=True) if "chrom" in process.name())
    return float(sum(sum(process.cpu_times()[:4]) for process in processes))  # with their ended children
