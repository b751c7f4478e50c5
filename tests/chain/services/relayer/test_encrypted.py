"""Tests of entries that the relayer cannot read before the release."""

import aiohttp
import pytest

from services.relayer import scoring
from services.relayer.handlers import Api
from tests.kit.chain.anvil import mine
from tests.kit.chain.competition import BAD, BASELINE, BEST, ENTRANTS, GOOD, PRIZE_TERMS
from tests.kit.chain.market import SALT
from tests.kit.relayer import (
    LABELS,
    RELEASE_KEY,
    add_release_key,
    evaluate,
    fetch_balance,
    finish,
    register_all,
    release_with_real_check,
    run_relayer,
)
from tests.kit.scoring.artefacts import square_parameters
from zarathustra.core.errors import Invalid
from zarathustra.core.types import Address
from zarathustra.formats.release_key import encrypt_entry, find_private_key
from zarathustra.relaying.responses import EntryState, Evidence
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

WALLET = Address(b"\x77" * 20)


async def test_relayer_holds_no_key_before_the_release_and_never_serves_a_ciphertext(prepared):
    contest, ciphertext = (
        await add_release_key(prepared).publish(PRIZE_TERMS),
        encrypt_entry(RELEASE_KEY.public, BEST, SALT),
    )

    def contains(content: bytes, secret: bytes) -> bool:
        return secret in content or secret.hex().encode() in content

    def read_disk() -> bytes:
        return b"".join(path.read_bytes() for path in (contest.folder / "relayer").iterdir())

    async def read_routes() -> bytes:
        bodies, values = [], {"project": 1, "account": "0x" + entrant.address.hex(), "token": "none"}
        values |= {"upload": "none", "index": 0, "submission": 1}
        for route in Api(running.relayer).build_routes():
            async with session.request(route.method, route.path.format(**values)) as response:
                bodies.append(await response.read())
        return b"".join(bodies)

    async with run_relayer(contest) as running, aiohttp.ClientSession(running.url) as session:
        await running.client.put_labels(1, LABELS)
        [entrant] = await register_all(running, contest, [BEST])
        await entrant.predict()
        await entrant.leave_encrypted(ciphertext)
        await contest.warp((await contest.fetch()).release_from)
        await running.work()
        held = read_disk() + contest.artefacts.metadata + contest.artefacts.evaluator
        assert contains(held, ciphertext[:32])
        assert not any(
            contains(held, one) for one in (RELEASE_KEY.private, SALT, BEST[-32:], compute_cid(BEST).encode())
        )
        before = await read_routes()

        await release_with_real_check(contest)
        await running.work()
        assert contains(read_disk(), RELEASE_KEY.private)
        for served in (before, await read_routes()):
            assert contains(served, entrant.commitment)
            assert not any(contains(served, one) for one in (ciphertext[:32], BEST[-32:], SALT))


async def test_models_are_scored_in_leaderboard_order_and_the_best_is_paid_at_100_gwei(prepared):
    contest, order, second = await add_release_key(prepared).publish(PRIZE_TERMS), [], square_parameters(noise=0.1)

    async def record(request):
        await contest.market.rpc.call("anvil_setNextBlockBaseFeePerGas", hex(100 * 10**9))
        await mine(contest.market.rpc)
        await running.relayer.steps["lending"]()  # as its own job does meanwhile
        order.append((request.challenger, (await contest.fetch()).claims))
        return await evaluate(request)

    async with run_relayer(contest, evaluator=record) as running:
        await running.client.put_labels(1, LABELS)
        shy, bad, best, good = entrants = await register_all(running, contest, (second, BAD, BEST, GOOD))
        running.subscribe(*entrants)
        await shy.leave_encrypted(is_private=True)
        for entrant in (bad, best, good):
            await entrant.predict()
            await entrant.leave_encrypted()
        await best.account.set_payee(1, WALLET, 2)
        with pytest.raises(Invalid, match="sequence number above 2"):
            await best.account.set_payee(1, bad.address, 1)
        await release_with_real_check(contest)
        await running.work()
        assert order == [(BEST, 0), (GOOD, 1), (BAD, 2), (second, 2)]
        await finish(running, contest)

        assert await fetch_balance(contest, WALLET) > PRIZE_TERMS.guaranteed
        assert [(row.account, row.evidence) for row in (await running.client.fetch_ranking(1)).rows] == [
            (best.address, Evidence.VERIFIED),
            (good.address, Evidence.CHECKED),
            (bad.address, Evidence.CHECKED),
            (shy.address, Evidence.NONE),
        ]
        assert (await shy.fetch_entry()).score is None
        messages = [running.list_messages(one.address) for one in entrants]
        assert [(*one, one["Result"]["place"]) for one in messages] == [("Result", place) for place in (2, 3, 1, 2)]


async def test_fourth_model_replaces_the_oldest_and_another_account_cannot_displace_one(prepared):
    contest = await add_release_key(prepared).publish(PRIZE_TERMS)
    async with run_relayer(contest) as running:
        own = await register_all(running, contest, (BEST, BAD, BASELINE, GOOD), ENTRANTS[:1] * 4)
        other, copied = await running.sign_in(ENTRANTS[1]), own[3].commitment
        await other.register(1, copied)
        await other.put_encrypted(1, copied, encrypt_entry(RELEASE_KEY.public, GOOD, SALT), 1)
        replaced = [(await one.leave_encrypted()).replaced for one in (*own, own[3])]
        assert replaced == [None, None, None, own[0].commitment, None]
        assert (await own[0].fetch_entry()).state is EntryState.REGISTERED
        await running.work()
        await release_with_real_check(contest)
        await running.work()
        [claim] = await contest.reader.holdout.fetch_claims(1)
        assert (claim.author, claim.commitment) == (own[3].address, copied)
        assert running.relayer.context.database.count_stored_bytes() < 2 * len(GOOD)


@pytest.mark.parametrize("is_key_missing", [True, False])
async def test_entrant_is_told_to_send_a_model_again_that_cannot_be_decrypted(prepared, monkeypatch, is_key_missing):
    contest = await add_release_key(prepared).publish(PRIZE_TERMS)
    if is_key_missing:  # `publish` refuses such a test set
        monkeypatch.setattr(scoring, "find_private_key", lambda _file, key: find_private_key(prepared.test_set, key))
    async with run_relayer(contest) as running:
        [entrant] = await register_all(running, contest, [BEST])
        running.subscribe(entrant)
        await entrant.leave_encrypted(b"" if is_key_missing else bytes(200))
        await release_with_real_check(contest)
        await running.work()
        entry = await entrant.fetch_entry()
        assert (entry.state, entry.needs_model) == (EntryState.DECLINED, True)
        assert "submission resume" in running.list_messages(entrant.address)["ModelNeeded"]["text"]
        await entrant.leave_model()
        await running.work()
        assert (await entrant.fetch_entry()).state is EntryState.CLAIMED
