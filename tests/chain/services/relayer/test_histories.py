"""Tests of a relayer's lists of entries, its teams, and the baseline's public score."""

from dataclasses import replace

import pytest

from tests.kit.chain.competition import BEST, GOOD, PRIZE_TERMS
from tests.kit.relayer import LABELS, add_release_key, predict, register_all, release_with_real_check, run_relayer
from zarathustra.core.errors import Invalid
from zarathustra.core.keccak import keccak
from zarathustra.core.types import ZERO32
from zarathustra.relaying.public_split import build_public_split, encode_predictions
from zarathustra.relaying.responses import Baseline, History

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def test_history_keeps_notes_and_rounded_scores_and_hides_private_ones(prepared):
    contest = await add_release_key(prepared).publish(PRIZE_TERMS)
    async with run_relayer(contest) as running:
        client = running.client
        for baseline in (None, Baseline(-500, 50), Baseline(-900, 50)):
            await client.put_labels(1, LABELS, baseline)
        new, old = await register_all(running, contest, [BEST, GOOD])
        placements = [await new.predict(), await old.predict(is_linked=True)]
        assert placements[0].baseline == (await client.fetch_board(1)).baseline == Baseline(-500, 50)
        for file_hash, text in ((keccak(encode_predictions(predict(BEST))), "typo"), (ZERO32, "木 <b>"), (ZERO32, "")):
            await new.account.put_note(1, [new.commitment], file_hash, text)
        forger = replace(old.account, account=new.address)
        for account, commitments, why in (
            (old.account, [new.commitment], "has not registered"),
            (forger, [new.commitment], "did not sign"),
            (new.account, [], "1 to 9 commitments"),
        ):
            with pytest.raises(Invalid, match=why):
                await account.put_note(1, commitments, ZERO32, "mine")
        await new.leave_model()
        await old.leave_encrypted(is_private=True)
        await release_with_real_check(contest)
        await running.work()

        [first], [second] = [(await client.fetch_history(1, one.address)).rows for one in (new, old)]
        assert (first.note.text, second.note, second.commitment) == ("木 <b>", None, old.commitment)
        assert [first.public_score, second.public_score] == [one.score for one in placements]
        assert first.test_score == (await new.fetch_entry()).score is not None
        assert second.test_score is None
        assert set((await client.call(History, "GET", "projects/1/history")).rows) == {first, second}
        assert [await client.fetch_entered(one) for one in (old.address, bytes(20))] == [(1,), ()]

        await new.account.set_members(["Ann", "Bo Li"])
        with pytest.raises(Invalid, match="did not sign"):
            await forger.set_members(["Eve"])
        assert await client.fetch_teams({new.address, old.address}) == {new.address: ("Ann", "Bo Li")}
        await new.account.set_members([])
        assert await client.fetch_teams({new.address}) == {}


async def test_published_labels_cannot_set_the_baselines_score(contest):
    async with run_relayer(contest) as running:
        await contest.register(0, GOOD)
        await contest.release()
        await running.client.put_labels(1, LABELS, Baseline(-500, 50))
        assert (await running.client.fetch_board(1)).baseline is None


async def test_threshold_applies_at_once_but_is_published_only_with_the_labels(prepared):
    contest, baseline = await prepared.publish(PRIZE_TERMS), Baseline(-10, 5, threshold=-(10**9))
    async with run_relayer(contest) as running:
        await running.client.put_labels(1, LABELS, baseline)
        [entrant] = await register_all(running, contest, [GOOD])
        placement = await entrant.predict()
        assert placement.score == -5
        assert placement.baseline == (await running.client.fetch_board(1)).baseline == Baseline(-10, 5)
        await contest.release()
        board, split = await running.client.fetch_board(1), build_public_split(contest.artefacts.spec, LABELS, 256)
        assert await running.client.recompute_board(1, board, split) == board
