"""A host and an entrant outside a test network, who know only its website's URL and the guest's key."""

import json
import re
from pathlib import Path
from zipfile import ZipFile

import numpy as np
import pandas as pd

from devnet.published_ports import PORTAL_URL
from tests.kit.containers.terminal import fetch_text, follow_steps, wait_until_empty
from tests.kit.portal.browser import open_tab
from tests.kit.portal.uploads import DROP, submit_form
from zarathustra.formats.versions import KNOWN_FORMATS

WALLET = "0x" + 20 * "11"
HOST_STEPS = """
  zarathustra config init --network {url} --key-file {guest}/key.json --password-file {guest}/password
  zarathustra project init line --data line.csv --target y --holdout 0.5 --predictions --deadline 2d
  zarathustra project publish line --yes
"""


async def enter_through_the_website(guest: Path, folder: Path) -> None:
    """Publish a competition from the new `folder`, and assert that the upload form accepts a visitor's file."""
    wait_until_empty(lambda: not fetch_page("/network.json"))
    assert set(json.loads(fetch_page("/network.json"))["formats"]) == set(KNOWN_FORMATS)
    folder.mkdir()  # noqa: ASYNC240  # nothing else runs
    x, noise = np.random.default_rng().normal(size=(2, 3_000))
    pd.DataFrame({"x": x, "y": x + x**2 + noise}).to_csv(folder / "line.csv", index=False)
    output = follow_steps(HOST_STEPS.format(url=PORTAL_URL, guest=guest), folder)
    assert '"level"' not in output, output  # a raw log line
    page = f"/projects/{re.findall(r'published +project ([0-9]+)', output)[0]}/enter"
    wait_until_empty(lambda: 'id="upload"' not in fetch_page(page), deadline_s=300)
    with ZipFile(folder / "line" / "data.zip") as data:
        rows = pd.read_csv(data.open("test.csv"))
    x = rows.pop("x")
    async with open_tab() as tab:
        await tab.goto(PORTAL_URL + page)
        await tab.evaluate(DROP, rows.assign(y=x + x**2).to_csv(index=False))
        result = await submit_form(tab, payee=WALLET)
        assert "Your entry counts" in result, result
        assert await tab.get_attribute("#upload-text", "class") == "callout good", result


def fetch_page(path: str) -> str:
    return fetch_text(PORTAL_URL + path)
