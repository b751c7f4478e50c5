"""Browser tests of a visitor without a wallet, who enters a CSV file through real relayers on the real contracts."""

import asyncio
import json
import re
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import datetime
from functools import partial
from pathlib import Path
from zipfile import ZipFile

import numpy as np
import pandas as pd
import pytest
from playwright.async_api import Route, expect

from devnet.parts.anvil import Anvil
from services.relayer import scoring
from tests.kit.chain.accounts import open_account
from tests.kit.chain.competition import PRIZE_TERMS, TEST_SET
from tests.kit.chain.market import ACCOUNTS, OWNER, TestMarket
from tests.kit.portal.browser import DEADLINE_MS
from tests.kit.portal.uploads import UploadScene, open_upload_scene, submit_form
from tests.kit.prediction_files import build, get_template, make_solution
from tests.kit.relayer import fetch_balance, let_the_relayer_win, release_with_real_check
from tests.kit.waiting import until, within
from tests.kit.wording import find_jargon, find_model_words
from zarathustra.chain.contract_releases import FOURTH, NEWEST
from zarathustra.core import digests
from zarathustra.core.types import Address, Micro
from zarathustra.formats.release_key import find_private_key
from zarathustra.kinds.predictions.entries import convert_predictions
from zarathustra.relaying.responses import Baseline, Entry, EntryState
from zarathustra.sdk.competitions.host.invitations import invite
from zarathustra.sdk.projects.terms import parse_terms
from zarathustra.signing.account_secret import derive_salt, parse_secret
from zarathustra.signing.ecdsa import compute_address, sign_digest
from zarathustra.signing.join_codes import parse_join_code
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

SOLUTION = make_solution(2_400)
NOISE = np.random.default_rng(1).normal(size=len(SOLUTION))
WALLET = Address(b"\x42" * 20)
DONE = "you do not have to come back"
KEEP_ONLY_THE_SECRET = "Object.keys(localStorage).forEach((key) => key.includes('secret') || delete localStorage[key])"


def predict(noise: float) -> pd.DataFrame:
    return SOLUTION.assign(churn=SOLUTION.churn + noise * NOISE)


async def count_held(scene: UploadScene, account: Address) -> list[int]:
    statuses = [await one.client.fetch_status(1, account) for one in scene.relayers]
    return [sum(entry.state is EntryState.HELD for entry in status.entries) for status in statuses]


@asynccontextmanager
async def observe_cuts(scene: UploadScene, look: Callable[[], Awaitable[object]]) -> AsyncIterator[list[object]]:
    """Collect what would remain if the tab closed after each message. The page waits until relayers have acted."""
    seen, lock = list[object](), asyncio.Lock()
    queued = "SELECT 1 FROM entries WHERE state = 'queued' UNION SELECT 1 FROM choices WHERE state = 'queued'"

    async def hold(route: Route) -> None:
        if route.request.method != "POST":
            return await route.continue_()
        async with lock:
            response = await route.fetch()
            await until(lambda: not any(one.relayer.context.database.read(queued) for one in scene.relayers))
            seen.extend(await asyncio.gather(look(), return_exceptions=True))
            return await route.fulfill(response=response)

    await scene.visitor.tab.route("**/v1/**", hold)
    yield seen
    await scene.visitor.tab.unroute("**/v1/**")


@pytest.mark.parametrize(
    ("market", "width"), [(NEWEST, 1_440), pytest.param(FOURTH, 375, marks=pytest.mark.slow)], indirect=["market"]
)
async def test_visitor_drops_a_file_sees_its_place_and_is_paid_without_coming_back(
    anvil: Anvil, market: TestMarket, width: int, tmp_path: Path
) -> None:
    draft = build(tmp_path, SOLUTION, metric="auc", prize="1 ETH")
    async with open_upload_scene(market, anvil.url, tmp_path, draft, PRIZE_TERMS, width) as scene:
        contest, visitor, table = scene.contest, scene.visitor, predict(0.5)
        for tab in ("/data", "/leaderboard", "/rules", "/enter", ""):
            await visitor.open(f"/projects/1{tab}")
            assert find_jargon(await visitor.tab.inner_text("main")) == [], tab
        await visitor.inspect("Use the command line or a notebook")
        await visitor.follow("Drop a CSV file")
        assert "README.txt" in ZipFile(await scene.download("data.zip")).namelist()
        sample = (await scene.download("sample_submission.csv")).read_text()
        refusal = await scene.submit(sample.replace("99703,", "7,"), payee=f"0x{WALLET.hex()}")
        assert "line 5: the id '7' is not a row of this competition" in refusal
        await visitor.inspect("Nothing was submitted")

        result = await scene.submit(table.to_csv(), name="Ada O'Neil", note="<b>boosted</b> trees")
        assert "Place 1 of 1" in result
        assert DONE in result
        await visitor.inspect("<b>boosted</b> trees")
        assert find_model_words(refusal + await visitor.tab.inner_text("main")) == []
        assert find_jargon(await visitor.tab.inner_text("main")) == []
        key = parse_secret((await scene.download("Download the backup")).read_text())
        await visitor.tab.goto("about:blank")

        account, model = compute_address(key), convert_predictions(table, get_template(draft))
        place, cid = (market.deployment.chain_id, market.deployment.get_market(1).address, 1), compute_cid(model)
        commitment = digests.commitment(*place, account, cid, derive_salt(key, *place, cid))
        assert (await contest.reader.holdout.fetch_entry(1, account, commitment)).registered_at
        assert await count_held(scene, account) == [1, 1]
        stored = [content for one in scene.relayers for content in one.list_stored_models()]
        assert [model[-64:] in content for content in stored] == [False, False]
        await release_with_real_check(contest)
        await let_the_relayer_win(contest)

        async def is_paid() -> bool:
            return await fetch_balance(contest, WALLET) >= PRIZE_TERMS.guaranteed

        await until(is_paid)
        await visitor.site.wait_for("/projects/1", "was sent to the wallet")
        winner = json.loads((await visitor.site.ask("/v1/projects/1"))[2])["competition"]["winner"]["index"]
        for tab in ("", f"/entries/0x{account.hex()}", f"/submissions/{winner}", "/leaderboard"):
            await visitor.open(f"/projects/1{tab}")
            await visitor.sees(f"The prize was sent to the wallet 0x{WALLET.hex()}")
            assert find_jargon(await visitor.tab.inner_text("main")) == [], tab
        await visitor.inspect("Ada O'Neil")
        transaction = await visitor.tab.locator(".payment code").last.text_content()
        assert WALLET.hex() in str((await market.rpc.call("eth_getTransactionReceipt", transaction))["logs"])
        await visitor.open(f"/projects/1/submissions/{winner}")
        await visitor.tab.get_by_text("How this result was verified").click()
        await visitor.inspect(f"zarathustra verify 1 {winner}")
        await visitor.open("/projects/1/rules")
        assert not re.search("costs only gas|zarathustra submission", await visitor.tab.text_content("#winning"))


async def test_form_shows_the_wallet_that_another_browser_has_named_and_keeps_it(
    anvil: Anvil, market: TestMarket, tmp_path: Path
) -> None:
    solution = make_solution(2_400, price=40 * NOISE)
    draft, earlier = build(tmp_path, solution, metric="rmse", prize="1 ETH"), "0x" + "43" * 20

    def write(factor: float) -> str:
        return solution.assign(price=solution.price * factor).to_csv(index=False)

    async with open_upload_scene(market, anvil.url, tmp_path, draft, PRIZE_TERMS, 390) as scene:
        visitor, tab, wallet = scene.visitor, scene.visitor.tab, f"0x{WALLET.hex()}"
        baseline = Baseline(Micro(-1_000_000), 1_000, rescaling_gain=5_000)
        await scene.relayers[0].client.put_labels(1, draft.leaderboard_labels, baseline)
        await visitor.open("/projects/1/enter")
        assert "'47,135' has two meanings" in await scene.submit(solution.assign(price="47,135").to_csv(index=False))
        refusal = await scene.submit(write(1.1), name="<Ada>", payee=earlier)
        assert "A name starts with a letter or digit" in refusal
        assert "127.0.0.1" not in refusal
        assert [one.list_stored_models() for one in scene.relayers] == [[], []]
        await tab.clear_console_messages()
        workbook = tmp_path / "predictions.xlsx"
        dollars = (solution.price * 1.1).map("${:,}".format)
        french = (solution.price * 1.1).map("{:,}".format).str.replace(",", " ").str.replace(".", ",")
        solution.assign(price=dollars).to_excel(workbook, index=False)
        await tab.set_input_files("#upload [name=predictions]", workbook)
        score = re.search(r"This entry: RMSE (\S+)", await submit_form(tab, name="Ada"))[1]
        secret = (await scene.download("Download the backup")).read_text()
        board = await scene.relayers[0].client.fetch_board(1)
        assert board.baseline == baseline
        assert board.rows[0].rescaling_gain == pytest.approx(
            -board.rows[0].score, rel=0.1
        )  # its only error is its scale

        other = replace(scene, visitor=replace(visitor, tab=await scene.open_device()))
        await other.visitor.open("/projects/1/enter")
        await other.visitor.press("Restore an account")
        await other.visitor.confirm("Choose the backup file")
        await other.visitor.choose("Backup file", secret.encode())
        await other.visitor.finish(result="This browser now uses the account")
        await other.visitor.sees(f"A prize for any of your entries goes to {earlier}")
        assert "nothing was submitted" in await other.submit(write(1.1), payee=wallet, answer="Cancel")
        result = await other.submit(solution.assign(price=french).to_csv(index=False), answer="Change the wallet")
        assert f"goes to {wallet}" in result
        assert f"This entry: RMSE {score}" in result
        assert earlier not in await other.visitor.tab.locator("#payee-in-force").text_content()

        await tab.reload()
        await visitor.inspect(f"A prize for any of your entries goes to {wallet}")
        await tab.evaluate(
            "upload.dataset.paysAccount = 'yes'"
        )  # as on a private network, where the default is the account
        result = await scene.submit(write(1_000), answer="Submit anyway")
        assert f"goes to {wallet}" in result
        assert f"Your best that counts: {score} " in result
        await expect(tab.locator("#own-entries").get_by_role("cell", name=score, exact=True)).to_be_visible(
            timeout=DEADLINE_MS
        )
        account = compute_address(parse_secret(secret))
        assert [(await one.client.fetch_status(1, account)).payee for one in scene.relayers] == [WALLET, WALLET]

        await tab.fill("#upload [name=payee]", earlier)
        await visitor.press("Save only the wallet")
        await tab.locator("#upload-text.good", has_text=earlier).wait_for()
        assert {(await one.client.fetch_status(1, account)).payee.hex() for one in scene.relayers} == {earlier[2:]}
        await other.visitor.open(f"/accounts/0x{account.hex()}")
        await other.visitor.press("Set the wallet for the prize of competition 1")
        await other.visitor.tab.get_by_label("Wallet for the prize").fill(wallet)
        await other.visitor.finish("Save the wallet", result=f"A prize for any of your entries goes to {wallet}")
        await tab.route("**/v1/relayer", lambda route: route.fulfill(status=503, body="<html>"))
        assert "is unavailable at the moment. Try again in a few minutes" in await scene.submit(write(1.2))


async def test_student_keeps_its_best_entry_through_failed_uploads_and_can_pick_another(
    anvil: Anvil, market: TestMarket, tmp_path: Path
) -> None:
    draft = build(tmp_path, SOLUTION, metric="auc", is_invited=True)
    terms = parse_terms(draft.terms.decode(), await open_account(market, ACCOUNTS[OWNER]).reader.market.fetch_limits())
    async with open_upload_scene(market, anvil.url, tmp_path, draft, terms, 375) as scene:
        visitor, relayer = scene.visitor, scene.relayers[0].client

        async def find_counting() -> int:
            """Return the number of the entry that the chain has, after checking that the leaderboard shows it."""
            [shown] = (await relayer.fetch_board(1)).rows
            [chosen] = (await scene.contest.reader.holdout.fetch_choice(1, shown.account)).commitments
            rows = (await relayer.fetch_history(1, shown.account)).rows
            index = [row.commitment for row in rows].index(chosen)
            assert (rows[index].public_score, rows[index].is_stored) == (shown.score, True)
            return index + 1

        (invitation,) = await invite(replace(scene.contest.owner, sign=partial(sign_digest, ACCOUNTS[OWNER])), 1, 1)
        await visitor.open(link := f"/projects/1/enter#{invitation.code}")
        held = asyncio.Queue()
        await visitor.tab.route("**/choices*", held.put, times=1)
        submitting = asyncio.create_task(scene.submit(predict(1).to_csv()))
        await within(held.get())  # the entry is stored, and will never be registered
        await visitor.tab.reload()
        assert "so it may not count" in await submitting
        await visitor.press("Pick entry 1")
        await visitor.tab.get_by_text("That entry counts, whatever you submit later").wait_for()
        await visitor.press("Unpick entry 1")
        await visitor.tab.get_by_text("That entry counts, until a later one").wait_for()
        await visitor.open(link[:-1])
        await visitor.sees("not a whole join code")
        assert "open your join link" in await scene.submit(predict(5).to_csv())
        await visitor.open(link)
        await visitor.sees("has signed you in")
        assert "This entry does not count" in await scene.submit(predict(5).to_csv())
        await visitor.inspect("not counted")
        for path in ("encrypted", "choices"):
            await visitor.tab.route(f"**/{path}*", lambda route: route.fulfill(status=403, json={}))
            assert "Place" not in await scene.submit(predict(0.3).to_csv())
            await visitor.tab.unroute(f"**/{path}*")
            assert await find_counting() == 1
        await visitor.tab.route("**/picks*", held.put, times=1)
        await visitor.press("Pick entry 2")
        request = await within(held.get())
        assert await visitor.tab.get_by_role("button", name="Pick entry 1").is_disabled()  # a click would be lost
        await request.fallback()
        await visitor.tab.get_by_text("That entry counts, whatever you submit later").wait_for()
        assert "This entry does not count" in await scene.submit(predict(0.3).to_csv())
        assert await find_counting() == 2
        await visitor.press("Unpick entry 2")
        await visitor.tab.get_by_text("That entry does not count").wait_for()
        assert await find_counting() == 3

        await visitor.tab.route("**/predictions*", lambda route: route.fulfill(status=403, json={}))
        assert "because it could not be scored" in await scene.submit(predict(0.01).to_csv())
        await visitor.tab.unroute("**/predictions*")
        await visitor.tab.route("**/predictions*", lambda route: route.fulfill(status=403, json={}), times=1)
        assert "Your entry counts" in await scene.submit(predict(0.01).to_csv())
        await visitor.tab.get_by_label("Pick this entry").check()
        async with observe_cuts(scene, find_counting) as counting:
            assert "Your entry counts" in await scene.submit(predict(6).to_csv())
        assert set(counting) == {4, 5}
        assert "This entry does not count" in await scene.submit(predict(0.01).to_csv())
        assert b"If you win" not in (await visitor.site.ask("/projects/1/brief"))[2]

        code = parse_join_code(invitation.code).address
        await scene.relayers[1].client.revoke(1, code, partial(sign_digest, ACCOUNTS[OWNER]))  # not the board's keeper
        await visitor.site.wait_for("/v1/projects/1/public-leaderboard", '"items":[]')
        await visitor.sees("its entries do not count")


async def test_entry_survives_cuts_a_forgotten_wallet_and_a_key_that_does_not_fit(
    anvil: Anvil, market: TestMarket, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(scoring, "find_private_key", lambda _file, key: find_private_key(TEST_SET, key))
    draft, best = build(tmp_path, SOLUTION, metric="auc", prize="1 ETH"), predict(0.5).to_csv()
    async with open_upload_scene(market, anvil.url, tmp_path, draft, PRIZE_TERMS) as scene:
        contest, visitor, tab = scene.contest, scene.visitor, scene.visitor.tab
        first, second = (f"{one.url}/**" for one in scene.relayers)
        await visitor.open("/projects/1/enter")
        await tab.route(first, lambda route: route.abort())
        assert DONE in await scene.submit(best, payee="0x" + "43" * 20)
        await tab.unroute(first)
        account = compute_address(parse_secret((await scene.download("Download the backup")).read_text()))
        await tab.evaluate(KEEP_ONLY_THE_SECRET)
        await tab.route(second, lambda route: route.abort())
        for _ in range(2):
            assert "may still go to your earlier address" in await scene.submit(best, payee=f"0x{WALLET.hex()}")
        await tab.unroute(second)

        async def list_entries() -> list[Entry]:
            return [entry for one in scene.relayers for entry in (await one.client.fetch_status(1, account)).entries]

        async def count_usable() -> int:
            held = [entry.commitment for entry in await list_entries() if entry.state is EntryState.HELD]
            return sum([(await contest.reader.holdout.fetch_entry(1, account, one)).registered_at > 0 for one in held])

        async def needs_all_files() -> bool:
            return sum(entry.needs_model for entry in await list_entries()) == 6

        async def is_paid() -> bool:
            return await fetch_balance(contest, WALLET) >= PRIZE_TERMS.guaranteed

        assert DONE in await scene.submit(predict(2).to_csv(), answer="Change the wallet")  # the field is still filled
        assert DONE in await scene.submit(predict(3).to_csv())
        async with observe_cuts(scene, count_usable) as usable:
            assert "replaces an earlier one" in await scene.submit(predict(4).to_csv())
        assert set(usable) == {6}

        await release_with_real_check(contest)
        await until(needs_all_files)
        await visitor.site.wait_for(f"/projects/1/entries/0x{account.hex()}", "send it again")
        await tab.clear_console_messages()  # of the outages
        await visitor.open("/projects/1/enter")
        assert "not one of this account's entries" in await scene.submit(predict(0.1).to_csv())
        assert "A scoring server has this entry" in await scene.submit(best)
        await visitor.inspect("Send an entry again")
        await let_the_relayer_win(contest)
        await until(is_paid)


@pytest.mark.slow
async def test_student_joins_with_a_code_and_goes_on_from_a_backup(
    anvil: Anvil, market: TestMarket, tmp_path: Path
) -> None:
    draft = build(tmp_path, SOLUTION, metric="auc", is_invited=True)
    terms = parse_terms(draft.terms.decode(), await open_account(market, ACCOUNTS[OWNER]).reader.market.fetch_limits())
    async with open_upload_scene(market, anvil.url, tmp_path, draft, terms, 375) as scene:
        visitor, first, second = scene.visitor, predict(2).to_csv(), predict(0.5).to_csv()
        owner = replace(scene.contest.owner, sign=partial(sign_digest, ACCOUNTS[OWNER]))
        (invitation,) = await invite(owner, 1, 1)
        await visitor.follow("Submit predictions")
        assert "ask its host for a join code" in await scene.submit(first)
        assert "Place 1 of 1" in await scene.submit(first, joinCode=invitation.code, note="a first try")
        backup = (await scene.download("Download the backup")).read_bytes()

        await visitor.press("Sign out")
        await visitor.confirm("I have the backup")
        assert "has used this join code" in await scene.submit(second, joinCode=invitation.code)
        await visitor.press("Restore an account")
        await visitor.confirm("Choose the backup file")
        await visitor.choose("Backup file", backup[:-9])
        await visitor.is_told("incomplete or mistyped")
        await visitor.choose("Backup file", backup)
        await visitor.finish("I have the backup", result="This browser now uses the account")
        assert "replaces an earlier one" in await scene.submit(second)
        await visitor.inspect("a first try")
        assert all(await count_held(scene, compute_address(parse_secret(backup.decode()))))

        await visitor.tab.check("#upload [name=isPicked]")  # without a score, it would not replace the best entry
        await visitor.tab.route(f"{scene.relayers[0].url}/**", lambda route: route.abort())
        result = await scene.submit(predict(0.4).to_csv())
        assert [
            text for text in (DONE, "Only one scoring server", "not on the public leaderboard") if text not in result
        ] == []


async def test_visitor_without_a_wallet_gets_a_score_and_collects_the_prize_later(
    anvil: Anvil, market: TestMarket, tmp_path: Path
) -> None:
    draft = build(tmp_path, SOLUTION, metric="auc", prize="1 ETH")
    async with open_upload_scene(market, anvil.url, tmp_path, draft, PRIZE_TERMS, 375) as scene:
        visitor = scene.visitor
        await visitor.inspect("Preview and all files")
        await visitor.follow("Submit predictions")
        closing = await visitor.tab.locator("p", has_text="Closes").locator("time").get_attribute("datetime")
        await scene.contest.warp(int(datetime.fromisoformat(closing).timestamp()) - 10 * 60)
        labels = SOLUTION.to_csv()
        assert "You cancelled, so nothing was submitted" in await scene.submit(labels, answer="Cancel")
        percentages = predict(0.5).churn.rank(pct=True).map("{:.1%}".format)
        result = await scene.submit(SOLUTION.assign(churn=percentages).to_csv())
        assert "collect the prize under Account" in result
        assert re.search("check in [1-5] minutes? that your entry still counts", result)
        await visitor.tab.route("**/encrypted*", lambda route: route.fulfill(status=403, json={}))
        assert "may not count" in await scene.submit(predict(3).to_csv())
        await visitor.tab.clear_console_messages()
        account = await visitor.tab.locator("#browser-account a").get_attribute("href")
        await release_with_real_check(scene.contest)
        await visitor.site.wait_for(account, "Reported gain in")
        await visitor.open(account.replace("/accounts", "/projects/1/entries"))
        await visitor.sees("not counted")
        assert "again" not in await visitor.tab.inner_text("#entries")
        await visitor.open(account)
        await visitor.inspect("you need not do anything")
        assert "at stake" not in (waiting := await visitor.tab.inner_text("main"))
        await let_the_relayer_win(scene.contest)
        await visitor.site.wait_for(account, "Withdraw for free")
        await visitor.follow("Account")
        await visitor.inspect("Ready to withdraw 1")
        signing_in = await visitor.tab.inner_text("main")
        await visitor.follow("Show my entries and winnings")
        await visitor.inspect("Withdraw your balance")
        assert await visitor.tab.locator("dt:text-is('Result') + dd").all_inner_texts() == ["Verified winner"]
        assert await visitor.tab.locator(".todo button:visible").all_inner_texts() == ["Withdraw for free"]
        await visitor.press("Withdraw for free")
        await visitor.tab.get_by_label("Send to").fill(f"0x{WALLET.hex()}")
        assert find_jargon(f"{waiting} {signing_in} {await visitor.tab.inner_text('main')}") == []
        await visitor.finish("Withdraw", result="was sent to")
        assert await fetch_balance(scene.contest, WALLET) >= PRIZE_TERMS.guaranteed
