"""Browser test of the mistakes that could cost an entry or a prize, when people share a browser or an account."""

import time
from dataclasses import replace
from functools import partial
from pathlib import Path

import numpy as np
import pytest
from playwright.async_api import Route

from devnet.parts.anvil import Anvil
from tests.kit.chain.competition import PRIZE_TERMS
from tests.kit.chain.market import ACCOUNTS, OWNER, TestMarket
from tests.kit.portal.uploads import open_upload_scene
from tests.kit.prediction_files import build, make_solution
from zarathustra.sdk.competitions.host.invitations import invite
from zarathustra.signing.account_secret import parse_secret
from zarathustra.signing.ecdsa import compute_address, sign_digest

pytest_plugins = ["tests.kit.chain.anvil_fixture"]
pytestmark = pytest.mark.slow

WALLET, OTHER = "0x" + "42" * 20, "0x" + "43" * 20
MISTYPED = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAe0"
DONE = "do not have to come back"


async def refuse_bonds(route: Route) -> None:
    response = await route.fetch()
    await route.fulfill(response=response, json=await response.json() | {"lends": False, "detail": "no bond is left"})


async def list_no_formats(route: Route) -> None:
    response = await route.fetch()
    await route.fulfill(response=response, json=await response.json() | {"formats": []})


async def test_form_refuses_or_reports_what_could_cost_a_prize(
    anvil: Anvil, market: TestMarket, tmp_path: Path
) -> None:
    solution = make_solution(2_400)
    draft, terms = build(tmp_path, solution, metric="auc", prize="1 ETH"), replace(PRIZE_TERMS, invited_entries=1)
    probabilities = 0.1 + 0.8 * solution.churn + np.random.default_rng(0).uniform(-0.05, 0.05, len(solution))
    first, second = (solution.assign(churn=churn).to_csv() for churn in (probabilities, 1 - probabilities))
    async with open_upload_scene(market, anvil.url, tmp_path, draft, terms) as scene:
        contest, tab, misses = scene.contest, scene.visitor.tab, list[str]()

        async def submit(
            expected: str, *, is_done: bool = False, file: str = first, replaces: str = "", **fields: str
        ) -> None:
            fields = {"payee": WALLET, "joinCode": "", "note": "", **fields}
            result = await scene.submit(file, answer="Change the wallet" if replaces else "", **fields)
            if replaces and replaces.lower() not in (question := await tab.text_content("dialog")).lower():
                misses.append(f"{replaces!r}: {question!r}")
            if expected not in result or (DONE in result) != is_done:
                misses.append(f"{expected!r}: {result!r}")

        ada, bob = await invite(replace(contest.owner, sign=partial(sign_digest, ACCOUNTS[OWNER])), 1, 2)
        await scene.visitor.open("/projects/1/enter")
        await tab.route(info := f"{scene.relayers[1].url}/v1/relayer", list_no_formats)  # too old, but harmless
        await submit("typing error", payee=MISTYPED)
        await market.rpc.call("anvil_setCode", rejecting := "0x" + "79" * 20, "0x5f5ffd")
        await submit("it rejects ETH", payee=rejecting, joinCode=ada.code)
        await submit(WALLET, is_done=True, joinCode=ada.code)
        secret = (await scene.download("Download the backup")).read_text().split()[-1]
        account = compute_address(parse_secret(secret))
        await submit("joined with another code", joinCode=bob.code)
        await submit("contains an account secret", note=secret)
        await submit("Download its backup", payee=(own := f"0x{account.hex()}"), replaces=WALLET)
        await submit("has no checksum", is_done=True, payee=MISTYPED.lower(), joinCode=ada.code, replaces=own)
        await tab.unroute_all(behavior="wait")
        await submit("has no checksum", is_done=True, payee=MISTYPED.lower())

        await tab.route(f"{scene.relayers[1].url}/**", lambda route: route.abort())
        for replaced in (MISTYPED, ""):
            await submit("may still go to your earlier address", payee=OTHER, replaces=replaced)
        await tab.unroute_all(behavior="wait")
        await submit("your entries goes to", is_done=True, payee=MISTYPED.lower(), replaces=OTHER)

        await tab.route(info, list_no_formats)
        await submit("is down or too old", payee=OTHER, replaces=MISTYPED)  # it has the earlier wallet
        await tab.unroute_all(behavior="wait")
        await submit("your entries goes to", is_done=True, payee=MISTYPED.lower(), replaces=OTHER)

        await tab.clock.set_system_time(time.time() + 3_600)  # a teammate whose clock is ahead
        await submit(f"goes to {WALLET}", is_done=True, replaces=MISTYPED)
        await tab.clock.set_system_time(time.time())
        await submit(WALLET, is_done=True)
        await submit(f"still pays {WALLET}", payee=OTHER, replaces=WALLET)

        await contest.warp((await contest.fetch()).deadline - 7_200)
        await submit("The deadline is near")

        before = await contest.reader.holdout.fetch_choice(1, account)
        await tab.route("**/v1/projects/1", refuse_bonds)
        await submit("no bond is left", file=second)
        if await contest.reader.holdout.fetch_choice(1, account) != before:
            misses.append("an entry that no relayer takes has replaced the one that counted")
        assert not misses, "\n".join(misses)
