"""Tests of the entries that a relayer keeps, and of the signatures that protect them."""

from dataclasses import replace
from shutil import copytree
from unittest.mock import patch

import pytest

from services.relayer.wallet import DAY
from tests.chain.services.relayer.test_invitations import INVITED, choose
from tests.kit.chain.competition import BEST, ENTRANTS, PRIZE_TERMS
from tests.kit.chain.market import ACCOUNTS, OWNER, SALT
from tests.kit.relayer import (
    LABELS,
    RELEASE_KEY,
    FreeEntrant,
    add_release_key,
    evaluate,
    predict,
    register_all,
    release_with_real_check,
    run_relayer,
)
from tests.kit.scoring.artefacts import square_parameters
from tests.kit.signing.join_codes import create_join_code
from zarathustra.core.competition import Choice
from zarathustra.core.competition.counting import Candidate
from zarathustra.core.errors import Invalid
from zarathustra.core.keccak import keccak
from zarathustra.formats.release_key import encrypt_entry
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.messages import ChoiceRequest
from zarathustra.relaying.public_split import build_public_split, encode_predictions
from zarathustra.relaying.responses import Entry
from zarathustra.signing.join_codes import sign_admission
from zarathustra.signing.keys import EcdsaSecretKey

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

MODELS = [square_parameters(noise=number / 6) for number in range(5)]  # the best first


async def list_held(entrants: list[FreeEntrant]) -> list[int]:
    return [number for number, one in enumerate(entrants) if (await one.fetch_entry()).state == "held"]


async def record(upload) -> tuple:
    """Return the path, message and file of an upload, without sending it."""
    with patch.object(RelayerClient, "call", return_value=Entry(b"", "held")) as call:
        await upload
    return call.call_args.args[2:]


async def test_best_entry_that_only_its_note_links_stays_until_picks_take_its_slot(prepared):
    contest = await add_release_key(prepared).publish(PRIZE_TERMS)
    async with run_relayer(contest) as running:
        await running.client.put_labels(1, LABELS)
        own, scores = await register_all(running, contest, MODELS, ENTRANTS[:1] * 5), []
        for one in own:
            scores.append((await one.predict()).score)
            await one.account.put_note(1, [one.commitment], keccak(encode_predictions(predict(one.model))), "")
            await one.leave_encrypted()
        assert await list_held(own) == [0, 3, 4]
        assert (await running.client.fetch_offer(1)).encrypted_per_account == 2

        await own[0].account.set_picks(1, Choice(tuple(one.commitment for one in own[2:]), 2))
        with pytest.raises(Invalid, match="later picks"):
            await own[0].account.set_picks(1, Choice((), 1))
        await own[2].predict()
        await own[2].leave_encrypted()
        assert (await own[1].leave_encrypted()).is_dropped
        assert await list_held(own) == [2, 3, 4]
        await release_with_real_check(contest)
        board = await running.client.fetch_board(1)
        assert [row.score for row in board.rows] == [scores[2]]
        split = build_public_split(contest.artefacts.spec, LABELS, board.split_rows)
        assert await running.client.recompute_board(1, board, split) == board
        with pytest.raises(Invalid, match="only its author can claim"):
            await own[0].leave_model()


async def test_predictions_wait_for_their_entry_and_are_deleted_if_it_never_comes(prepared):
    contest = await add_release_key(prepared).publish(PRIZE_TERMS)
    async with run_relayer(contest) as running:
        await running.client.put_labels(1, LABELS)
        own, scores = await register_all(running, contest, MODELS, ENTRANTS[:1] * 5), []
        for one in own:
            file = encode_predictions(predict(one.model))
            scores.append((await one.account.put_predictions(1, file, one.commitment, is_left=True)).score)
        await own[1].leave_encrypted()
        assert [row.score for row in (await running.client.fetch_board(1)).rows] == [scores[1]]

        context = running.relayer.context
        with patch.object(type(context), "now", context.now + DAY):
            await own[1].fetch_entry()
        uploads = context.tables.leaderboards.list_uploads(1, own[1].address)
        assert [number for number, upload in enumerate(uploads) if upload.signature] == [1, 3, 4]


async def test_upload_cannot_be_altered_replayed_or_downgraded(prepared):
    contest = await add_release_key(prepared).publish(PRIZE_TERMS)
    async with run_relayer(contest) as running:
        [entrant] = await register_all(running, contest, [BEST])

        def get_stored():
            model = running.relayer.models.find(1, entrant.address, entrant.commitment)
            return model.work, model.is_private

        async def send(upload, **changes):
            await running.client.call(Entry, "POST", upload[0], replace(upload[1], **changes), upload[2])

        encrypted, plain = await record(entrant.leave_encrypted(work=8)), await record(entrant.leave_model())
        await send(encrypted)
        for upload, changes in (
            *((encrypted, {name: 2}) for name in ("work", "sequence", "public_score", "min_gain")),
            *((one, {"is_private": True}) for one in (encrypted, plain)),
        ):
            with pytest.raises(Invalid, match="did not sign"):
                await send(upload, **changes)
        with pytest.raises(Invalid, match="uint64 is out of range"):
            await send(encrypted, work=-1)
        await entrant.leave_encrypted(work=7, is_private=True)
        await send(encrypted)
        unsigned_choice = ChoiceRequest(entrant.address, Choice((entrant.commitment,), 1), bytes(65))
        for request in (
            send(encrypted, sequence=0),
            send(plain, sequence=0, terms_signature=None),
            running.client.call(Entry, "POST", "projects/1/choices", unsigned_choice),
        ):
            with pytest.raises(Invalid, match="too old for this relayer: upgrade zarathustra"):
                await request
        assert get_stored() == (7, True)


async def test_chosen_entry_is_never_replaced_and_a_code_admits_few_accounts(prepared):
    async def join(entrant: FreeEntrant) -> None:
        domain = entrant.account.digests.holdout_domain(1)
        code = create_join_code(domain, 1, ACCOUNTS[OWNER], EcdsaSecretKey.from_int(1))
        await entrant.account.join(1, sign_admission(domain, code, entrant.address))

    async with run_relayer(await add_release_key(prepared).publish(INVITED)) as running:
        *sharing, last = [FreeEntrant(await running.sign_in(key), 1, BEST) for key in ENTRANTS]
        for one in sharing:
            await join(one)
        with pytest.raises(Invalid, match="have tried this join code"):
            await join(last)
        own = [replace(sharing[0], model=model) for model in MODELS]
        await own[0].leave_encrypted()
        await choose(own[0], 1, code=1)
        await running.work()
        for one in own[1:]:
            await one.leave_encrypted()
        assert await list_held(own) == [0, 2, 3, 4]
        with pytest.raises(Invalid, match="has not registered"):
            await sharing[1].leave_encrypted()


async def test_earliest_registration_of_equal_entries_gets_the_first_claim(prepared):
    contest = await add_release_key(prepared).publish(PRIZE_TERMS)
    async with run_relayer(contest) as running:
        entrants = []
        for key, hours_left in zip(ENTRANTS, (9, 8, 7), strict=False):
            await contest.warp((await contest.fetch()).deadline - hours_left * 3_600)
            entrants += await register_all(running, contest, [BEST], [key])
        for one in reversed(entrants):
            await one.leave_encrypted()
        await release_with_real_check(contest)
        await running.work()
        claims = await contest.reader.holdout.fetch_claims(1)
        assert [one.author for one in claims] == [one.address for one in entrants[:2]]
        kept = running.relayer.models.list_scored(1)
        assert [one.account for one in kept] == [one.address for one in entrants]
        assert kept[0].rank > kept[1].rank > kept[2].rank


async def test_best_public_score_is_scored_first_except_that_bonded_entries_precede_it(prepared):
    async def record_order(request):
        order.append(MODELS.index(request.challenger))
        return await evaluate(request)

    contest, order = await add_release_key(prepared).publish(PRIZE_TERMS), []
    async with run_relayer(contest) as running:
        own = await register_all(running, contest, MODELS[:3], ENTRANTS[:1] * 3)
        for number, score in ((0, -2), (2, -1), (1, -3)):
            entry, file = own[number], encrypt_entry(RELEASE_KEY.public, MODELS[number], SALT)
            await entry.account.put_encrypted(
                1, entry.commitment, file, 1, candidate=Candidate(entry.commitment, 1, score)
            )
    copytree(contest.folder / "relayer", contest.folder / "backup")
    await release_with_real_check(contest)
    for folder in ("relayer", "backup"):
        async with run_relayer(contest, evaluator=record_order, data_dir=contest.folder / folder) as running:
            await running.work()
    assert order == [2, 0, 1, 0, 1, 2]
