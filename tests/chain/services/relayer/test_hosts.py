"""Tests that a relayer reminds a subscribed host to release its test set."""

import pytest

from tests.kit.chain.competition import BEST, ENTRANTS
from tests.kit.chain.market import ACCOUNTS, OWNER, Verdict
from tests.kit.relayer import run_relayer
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Code

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def test_host_is_mailed_when_the_release_is_due_nearly_late_and_due_again(contest):
    mails = list[tuple[str, str]]()

    async def send_mail(_to: str, subject: str, text: str) -> None:
        mails.append((subject.removeprefix("Competition 1: "), text))

    async def collect() -> list[str]:
        mails.clear()
        await running.work()
        return [subject for subject, _text in mails]

    await contest.register(0, BEST)  # without the relayer, which therefore knows nothing of this competition
    async with run_relayer(contest, send_mail=send_mail, public_url="https://ml.example.org/relayer") as running:
        with pytest.raises(Invalid, match="only to its entrants"):
            await (await running.sign_in(ENTRANTS[1])).subscribe("other@example.org")
        await (await running.sign_in(ACCOUNTS[OWNER])).subscribe("host@example.org")
        assert await collect() == ["Confirm your address"]
        running.relayer.subscriptions.set_confirmed(mails[0][1].rsplit("/", 1)[1], is_confirmed=True)
        assert await collect() == []
        await contest.warp((competition := await contest.fetch()).release_from)
        assert await collect() == ["release the test set"]
        assert "project release-test-set 1 --wait" in mails[0][1]
        assert await collect() == []
        await contest.warp(
            competition.release_from + (competition.details.release_until - competition.release_from) * 3 // 4
        )
        assert await collect() == ["last reminder to release the test set"]
        await contest.release(passes_check=False)
        assert await collect() == []
        await contest.end_check(Verdict(Code.UNAVAILABLE, 0, 0, 0))
        assert len(await collect()) == 1
        assert "could not check" in mails[0][1]
