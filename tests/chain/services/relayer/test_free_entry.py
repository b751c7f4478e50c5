"""Tests of a competition that entrants take part in without any ETH."""

import re
from dataclasses import replace

import aiohttp
import numpy as np
import pytest
from aiohttp import web
from safetensors.numpy import save

from services.relayer.reminders import REORG_BLOCKS
from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import BAD, BASELINE, BEST, GOOD, Contest
from tests.kit.relayer import (
    BOARD_ARTEFACTS,
    FUNDS,
    LABELS,
    RELAYER,
    FreeEntrant,
    fetch_balance,
    register_all,
    release_with_real_check,
    run_relayer,
)
from zarathustra.chain.calls import fetch_head
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Micro
from zarathustra.relaying.public_split import build_public_split, encode_predictions
from zarathustra.relaying.responses import EntryState, Evidence, WithdrawalState
from zarathustra.runtime.http import serve_http
from zarathustra.runtime.notifications.webhook import parse_secret, sign
from zarathustra.runtime.settings import Secret
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

PAYEE = Address(b"\x77" * 20)
LARGE_GAIN = 5_000_000


async def is_stored(contest: Contest, content: bytes) -> bool:
    try:
        return await contest.market.artefacts.fetch(compute_cid(content), max_bytes=len(content)) == content
    except Retry:
        return False


async def test_entrant_who_never_returns_wins_after_a_false_claim_falls(contest):
    project_id, rpc = contest.project_id, contest.market.rpc
    async with run_relayer(contest) as running:
        client = running.client
        await client.put_labels(project_id, LABELS)
        best, good, bad, silent = await register_all(running, contest, (BEST, GOOD, BAD, BASELINE))
        liar = await contest.register(0, BASELINE)
        assert [(await one.predict()).place for one in (bad, good, best)] == [1, 1, 1]
        assert (await bad.predict()).place == 3
        await best.account.set_name("Ada L.")
        assert (await best.leave_model()).state is EntryState.HELD
        await best.account.withdraw(project_id, PAYEE, now=(await fetch_head(rpc)).timestamp_s)
        with pytest.raises(Invalid, match="published when the test set is released"):
            await client.fetch_labels(project_id)

        await release_with_real_check(contest)
        await contest.claim(0, liar, LARGE_GAIN)
        await good.leave_model()
        await bad.account.report_score(project_id, bad.commitment, Micro(0))  # a perfect score, and a lie
        await running.work()
        assert [(await one.fetch_entry()).state for one in (best, good)] == [EntryState.CLAIMED] * 2

        await contest.end_claims()
        await running.work()
        assert not await is_stored(contest, BEST)
        await contest.skip()
        await running.work()
        scores = await contest.verify()
        await running.work()  # settles
        await running.work()  # refunds

        assert (await contest.fetch()).phase is Phase.WON
        assert (await best.fetch_entry()).gain == scores.gain_lower_bound
        assert (await client.fetch_status(project_id, best.address)).withdrawal is WithdrawalState.SENT
        assert (
            await fetch_balance(contest, PAYEE)
            == (await contest.reader.market.fetch_stored_project(1)).rewards_paid
            > 0
        )
        assert await rpc.call("eth_getTransactionCount", "0x" + best.address.hex(), "latest") == "0x0"
        spent = running.relayer.context.wallet.get_spending().total
        assert FUNDS - await fetch_balance(contest, RELAYER) == pytest.approx(spent, abs=10**10)  # only gas
        assert not await is_stored(contest, GOOD)

        await best.account.set_code_url(project_id, "https://example.org/ada")
        rows = (await client.fetch_ranking(project_id)).rows
        assert [(row.account, row.place, row.evidence, row.move) for row in rows[:3]] == [
            (best.address, 1, Evidence.VERIFIED, 0),
            (bad.address, 2, Evidence.SELF_REPORTED, 1),
            (good.address, 3, Evidence.CHECKED, -1),
        ]
        assert {(row.account, row.place) for row in rows[3:]} == {(silent.address, 4), (liar.contributor, 4)}
        assert (rows[0].name, rows[0].code.url) == ("Ada L.", "https://example.org/ada")

        database = running.relayer.context.database
        for days in (89, 91):  # competitions that ended so long ago; here, a block counts as a second
            insert = "INSERT INTO competitions (project, over_at_block, is_closed) VALUES (?, ?, 1)"
            database.write(insert, days, -days * 86_400)
            database.write_file(days, "predictions", b"old")
        await mine(rpc, REORG_BLOCKS)
        await running.work()
        assert database.read_value("SELECT max(project) FROM files") == 89
        assert not database.read("SELECT name FROM files WHERE name GLOB 'models/*'")
        board = await client.fetch_board(project_id)
        split = build_public_split(BOARD_ARTEFACTS.spec, await client.fetch_labels(project_id), board.split_rows)
        assert await client.recompute_board(project_id, board, split) == board
        forged = replace(board, rows=(replace(board.rows[0], score=Micro(0)), *board.rows[1:]))
        assert await client.recompute_board(project_id, forged, split) == board


async def test_malformed_requests_get_errors_that_name_the_cause(contest):
    project_id, zeros = contest.project_id, np.zeros((256, 1), np.float32)
    async with run_relayer(contest, predictions_per_day=2) as running, aiohttp.ClientSession(running.url) as session:
        entrant, other = await register_all(running, contest, (BEST, GOOD))
        client, me = running.client, entrant.account
        impostor = replace(me, account=other.address)
        garbage = FreeEntrant(me, project_id, b"not a model")
        await garbage.register()

        async def expect(request, reason: Reason, text: str) -> None:
            with pytest.raises(Invalid, match=text) as raised:
                await request
            assert raised.value.reason is reason

        await expect(entrant.predict(), Reason.NOT_FOUND, "does not have the labels")
        await expect(client.put_labels(project_id, LABELS[:-1]), Reason.CID_MISMATCH, "not the project's labels")
        await client.put_labels(project_id, LABELS)
        for file, reason, text in (
            (b"id,price\n1,2\n", Reason.BAD_HEADER, "must be a safetensors file"),
            (encode_predictions(zeros[1:]), Reason.BAD_SHAPE, "256 × 1 values"),
            (save({"predictions": zeros.astype(np.float64)}), Reason.BAD_SHAPE, "float32"),
            (encode_predictions(np.where(np.arange(256) == 7, np.nan, 0)), Reason.NOT_FINITE, "row 7"),
            (encode_predictions(np.zeros(10_000)), Reason.OVERSIZE, "larger than this competition allows"),
        ):
            await expect(me.put_predictions(project_id, file), reason, text)
        for shift, left in ((0, 1), (1, 0), (1, 0)):  # malformed and repeated files are free
            assert (await me.put_predictions(project_id, encode_predictions(zeros + shift))).uploads_left == left
        await expect(entrant.predict(), Reason.RELAYER_DECLINED, "2 uploads a day")

        await expect(impostor.register(project_id, bytes(32)), Reason.BAD_SIGNATURE, "did not sign")
        await expect(impostor.set_name("Eve"), Reason.BAD_SIGNATURE, "did not sign")
        await expect(me.register(99, bytes(32)), Reason.NOT_FOUND, "not a competition")
        await expect(replace(entrant, model=GOOD).leave_model(), Reason.NOT_FOUND, "has not registered")
        await expect(garbage.leave_model(), Reason.BAD_HEADER, "safetensors")
        swapped = me.put_claim(project_id, GOOD, compute_cid(BEST), b"\x5a" * 32, Micro(1))
        await expect(swapped, Reason.CID_MISMATCH, "not the entry that was registered")
        await expect(me.withdraw(project_id, PAYEE, now=2**33), Reason.RELAYER_DECLINED, "together with an entry")
        await expect(me.report_score(project_id, entrant.commitment, Micro(0)), Reason.WRONG_PHASE, "released")
        await expect(client.request("POST", "names", body=b"[1"), Reason.BAD_JSON, "parse JSON")
        await expect(client.request("POST", "names", body=bytes(100_000)), Reason.OVERSIZE, "too long")
        await me.set_name("Ada L.")
        await expect(other.account.set_name("ada_l"), Reason.BAD_ARGUMENT, "is taken")
        assert await client.fetch_names() == {entrant.address: "Ada L."}

        for method, status in (("OPTIONS", 204), ("POST", 400)):
            async with session.request(method, "/v1/projects/1/claims") as response:
                assert (response.status, response.headers["Access-Control-Allow-Origin"]) == (status, "*")
        await contest.warp((await contest.fetch()).deadline - 30)
        await expect(me.register(project_id, bytes(32)), Reason.RELAYER_DECLINED, "60 seconds before the deadline")
        await contest.warp((await contest.fetch()).deadline)
        await expect(other.predict(), Reason.WRONG_PHASE, "closed at the deadline")


async def test_reminders_and_results_reach_webhooks_and_confirmed_addresses(contest):
    calls, mails, app = [], [], web.Application()

    async def on_call(request: web.Request) -> web.Response:
        calls.append((request.headers, await request.read(), (await request.json())["type"]))
        return web.Response()

    async def send_mail(address: str, subject: str, text: str) -> None:
        mails.append((address, subject, text))

    app.add_routes([web.post("/", on_call)])
    async with serve_http(app, "127.0.0.1:0") as port:
        async with run_relayer(contest) as running:
            [hooked] = await register_all(running, contest, [BEST])
            with pytest.raises(Invalid, match="public address"):
                await hooked.account.subscribe(f"https://127.0.0.1:{port}/")
            with pytest.raises(Invalid, match="sends no e-mail"):
                await hooked.account.subscribe("ada@example.org")

        options = {"send_mail": send_mail, "webhook_networks": ("127.0.0.1/32",)}
        async with run_relayer(contest, **options) as running, aiohttp.ClientSession(running.url) as session:
            hooked, mailed, unconfirmed = await register_all(running, contest, (BEST, GOOD, BAD))
            secret = (await hooked.account.subscribe(f"http://127.0.0.1:{port}/")).webhook_secret
            assert (await mailed.account.subscribe("ada@example.org")).needs_confirmation
            await unconfirmed.account.subscribe("victim@example.org")
            await running.work()
            link = next(re.search(r"/v1/\S+", text)[0] for address, _, text in mails if address == "ada@example.org")
            (await session.post(link, data={"action": "confirm"})).raise_for_status()

            await release_with_real_check(contest)
            await running.work()
            await running.work()
            (await session.post(link, data={"action": "stop"})).raise_for_status()
            period = (await contest.reader.holdout.fetch_periods(1)).claim_time
            await contest.warp((await contest.fetch()).claims_until - period // 4)
            await running.work()
            await contest.end_claims()
            await running.work()

    assert [kind for _, _, kind in calls] == ["ClaimsOpen", "ClaimsClosing", "Result"]
    headers, body, _ = calls[0]
    key = parse_secret(Secret(secret))
    assert headers["webhook-signature"] == sign(key, headers["webhook-id"], int(headers["webhook-timestamp"]), body)
    assert sorted(mail[:2] for mail in mails) == [
        ("ada@example.org", "Competition 1: the test set is released"),
        ("ada@example.org", "Confirm your address"),
        ("victim@example.org", "Confirm your address"),
    ]
