"""The entrants of a competition on predictions, and the record of those who were told that they had entered."""

import json
from pathlib import Path
from random import Random
from typing import Any, Final

import numpy as np
import pandas as pd

import zarathustra
from tests.kit.portal.browser import list_errors, list_violations, open_tab
from tests.kit.portal.uploads import DROP
from tests.kit.prediction_files import make_baseline, make_solution, write_data
from zarathustra.signing.account_secret import format_secret, parse_secret
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey

PROJECT: Final = 2
SOLUTION: Final = make_solution(2_400)
NOISE: Final = np.random.default_rng(1).normal(size=len(SOLUTION))
LEVELS: Final = Random(1).sample(range(5, 40), 35)  # each entrant's noise, in tenths
PATIENCE_MS: Final = 300_000


class Crowd:
    def __init__(self, folder: Path, url: str) -> None:
        self._folder, self._url, self._file = folder, url, folder / "accepted.json"

    @property
    def accepted(self) -> dict[str, Any]:
        return json.loads(self._file.read_text()) if self._file.exists() else {}

    def list_best_first(self) -> list[str]:
        return sorted(self.accepted, key=lambda account: self.accepted[account]["noise"])

    def prepare_host(self) -> list[str]:
        """Write the host's files, and return the commands that publish them."""
        write_data(self._folder / "host")
        SOLUTION.to_csv(self._folder / "host" / "solution.csv", index=False)
        make_baseline(SOLUTION).to_csv(self._folder / "host" / "baseline.csv", index=False)
        data = "--predictions --data files --solution solution.csv --baseline-file baseline.csv"
        options = f"{data} --metric auc --deadline 7d --prize '1 ETH'"
        return [f"test -d churn || zarathustra project init churn {options}", "zarathustra project publish churn"]

    def enter(self, number: int) -> None:
        key = EcdsaSecretKey.from_int(0xE000 + number)
        account = zarathustra.connect(self._url, secret=format_secret(key), private=True)
        account.project(PROJECT).submit(_predict(number), pay_to=_get_wallet(number))
        self._note(number, key)

    async def enter_from_a_browser(self) -> None:
        async with open_tab(ignore_https_errors=True, reduced_motion="reduce") as tab:  # it lacks the rehearsal's CA
            await tab.goto(f"{self._url}/projects/{PROJECT}/enter")
            assert await tab.evaluate("isSecureContext") == self._url.startswith("https:")
            await tab.evaluate(DROP, _predict(0).to_csv(index=False))
            await tab.get_by_role("button", name="Submit predictions").click()
            await tab.locator("#upload-text.callout").wait_for(timeout=PATIENCE_MS)
            await tab.screenshot(path=self._folder / "entered.png", full_page=True)
            assert "Your entry counts" in (told := await tab.inner_text("#upload-status")), told
            async with tab.expect_download() as started:
                await tab.get_by_text("Download the backup", exact=True).click()
            self._note(0, parse_secret((await (await started.value).path()).read_text()))
            errors = [text for text in await list_errors(tab) if "Opener-Policy" not in text]  # ignored without TLS
            assert not (problems := errors + await list_violations(tab)), problems

    def _note(self, number: int, key: EcdsaSecretKey) -> None:
        account = f"0x{compute_address(key).hex()}"
        entry = {account: {"noise": LEVELS[number], "wallet": _get_wallet(number) if number else account}}
        self._file.write_text(json.dumps(self.accepted | entry))


def _predict(number: int) -> pd.DataFrame:
    return SOLUTION.assign(churn=SOLUTION.churn + LEVELS[number] / 10 * NOISE)


def _get_wallet(number: int) -> str:
    return "0x" + f"{10 + number}" * 20
