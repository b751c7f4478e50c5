"""A hostile second relayer, which has every entrant's signed consent and, after the release, every model."""

from collections.abc import Sequence
from typing import Final

from tests.kit.chain.market import SALT
from tests.kit.free_entry.chain import now
from tests.kit.free_entry.contest import FULL_GAIN, PROJECT, Contest
from tests.kit.free_entry.entrants import Entry, build_admission, build_entry
from tests.kit.free_entry.scenario import MINUTE, Tactic
from zarathustra.core.competition import Competition, Phase
from zarathustra.core.digests import claim_digest
from zarathustra.signing.ecdsa import sign_digest

FIRST_ACCOUNT: Final = 5_000
LAST_MOMENT_S: Final = 5 * MINUTE


class HostileRelayer:
    """Follows the scenario's tactic, always ahead of the honest relayers. It tries again after a pause or a reorg."""

    def __init__(self, contest: Contest, honest: Sequence[Entry]) -> None:
        self._contest = contest
        self._honest = honest
        self._tactic = contest.scenario.tactic
        best = max(one.gain for one in contest.scenario.submissions)
        decoys = {Tactic.SCARE_OFF: contest.params.max_reward // contest.params.bond, Tactic.MOVE_AWAY: 1}
        gains = [max(1, best - 1), *[0] * decoys.get(self._tactic, 0)]
        self.entries = [
            build_entry(contest, FIRST_ACCOUNT + number, gain, "hostile") for number, gain in enumerate(gains)
        ]
        self._address = self.entries[0].author
        self._has_moved = False

    async def register(self) -> None:
        contest = self._contest
        await contest.fund(self._address, 100, contest.holdout.address)
        for one in self.entries:
            await contest.chain.fund(one.author, 100)
            call = ("register", PROJECT, one.author, one.commitment)
            if contest.scenario.slots:
                call = ("choose", PROJECT, one.author, [one.commitment], 1, b"", build_admission(contest, one.author))
            await contest.chain.send(one.author, contest.holdout, *call)

    async def act(self, competition: Competition) -> None:
        contest = self._contest
        if competition.phase is Phase.CLAIMS and self._honest and not self._has_moved:
            await self._claim(is_last_moment=now() >= competition.claims_until - LAST_MOMENT_S)
        elif competition.phase is Phase.TURN:
            await self._reveal(competition.best)
        elif competition.phase is Phase.WON and self._tactic is Tactic.STRAND_PRIZE:
            winner = (await contest.reader.fetch_claim(PROJECT, competition.best)).author
            await contest.chain.try_send(self._address, contest.market, "withdrawFor", winner, contest.token)

    async def _claim(self, *, is_last_moment: bool) -> None:
        best, (own, *decoys) = max(self._honest, key=lambda one: one.gain), self.entries
        gain = {Tactic.OVERSTATE: best.gain + 1, Tactic.UNDERSTATE: 1}.get(self._tactic, best.gain)
        claims = [(one, FULL_GAIN) for one in decoys] if self._tactic is Tactic.SCARE_OFF else [(best, max(1, gain))]
        bond = 0 if self._contest.scenario.has_token else self._contest.params.bond
        for entry, claimed in [*claims, (own, own.gain)]:
            await self._send("claimFor", *self._describe(entry, claimed), value=bond)
        if self._tactic is Tactic.MOVE_AWAY and is_last_moment:
            number = await self._contest.reader.fetch_claim_number(PROJECT, best.author, best.commitment, self._address)
            self._has_moved = await self._send("moveClaim", number, *self._describe(decoys[0], FULL_GAIN))

    async def _reveal(self, number: int) -> None:
        claim = await self._contest.reader.fetch_claim(PROJECT, number)
        for entry in [self.entries[0], *([] if self._tactic is Tactic.STAY_SILENT else self._honest)]:
            if (claim.payer, claim.commitment) == (self._address, entry.commitment):
                await self._send("enterAndReveal", await self._contest.store.add(entry.model), SALT)

    def _describe(self, entry: Entry, gain: int) -> tuple[object, ...]:
        """Return the arguments of a claim, with its author's consent."""
        min_gain = self._contest.params.min_gain
        consent = sign_digest(entry.key, claim_digest(self._contest.domain, entry.commitment, min_gain, self._address))
        return entry.author, entry.commitment, gain, min_gain, consent

    async def _send(self, function: str, *arguments: object, value: int = 0) -> bool:
        contest = self._contest
        return await contest.chain.try_send(self._address, contest.holdout, function, PROJECT, *arguments, value=value)
