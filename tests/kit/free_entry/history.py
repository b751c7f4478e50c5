"""Plays one scenario of free entry to its end, and checks the invariants.

The clock jumps from one event to the next. At each, everybody acts in rounds until a round sends no transaction.
"""

import asyncio
import traceback
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from services.relayer.choices import CONFIRMATIONS
from services.relayer.relayer import Relayer
from services.relayer.reminders import REORG_BLOCKS
from tests.kit.free_entry import invariants
from tests.kit.free_entry.chain import FIRST_S, Chain, Network, now
from tests.kit.free_entry.contest import HOST, HOST_KEY, PROJECT, Contest
from tests.kit.free_entry.entrants import Entrants
from tests.kit.free_entry.hostile import LAST_MOMENT_S, HostileRelayer
from tests.kit.free_entry.scenario import DAY, HOUR, MINUTE, Fault, Kind, Scenario, Tactic
from tests.kit.free_entry.site import Site
from tests.kit.simulated_time import simulate
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.core.competition import Competition, Phase
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.relaying.messages import QuoteRequest, build_payment_memo
from zarathustra.signing.ecdsa import sign_digest
from zarathustra.telemetry.log import get_logger

RELAYER_FUNDS: Final = 2  # ETH: the default limit on bonds, and as much for gas
BARE_GAS_FUNDS: Final = 0.35  # ETH
MIN_UPTIME: Final = HOUR  # between two outages, which would otherwise be a longer one
TICKS: Final = {Phase.CLAIMS: 20 * HOUR, Phase.TURN: 11 * HOUR}  # the longest jump in these phases
DELIVERY_S: Final = 2 * DAY  # after the end and the last fault, until the prize must be in the wallet
MAX_ROUNDS: Final = 400

Spoil = Callable[[Relayer], object]
"""Breaks each relayer as it starts, to show that the invariants notice."""


@dataclass(frozen=True)
class Result:
    """A history's violated invariants, and who got the prize."""

    scenario: Scenario
    breaches: tuple[str, ...]
    outcome: str = "crashed"
    refusals: tuple[str, ...] = ()

    def __str__(self) -> str:
        seed, entries = self.scenario.seed, len(self.scenario.submissions)
        summary = f"{self.outcome}, {entries} entries, {len(self.refusals)} refusals at entry"
        if not self.breaches:
            return f"seed {seed}: held, {summary}"
        again = f"again: python -m tests.simnet --free-entry 1 --seed {seed} --log info"
        return "\n  ".join([f"seed {seed}: FAILED, {summary}", *self.breaches, str(self.scenario), again])


def run_scenario(network: Network, scenario: Scenario, spoil: Spoil = id) -> Result:
    """Play a scenario, and restore the chain."""

    async def run(folder: Path, chain: Chain) -> Result:
        snapshot, history = await chain.call("evm_snapshot"), _History(Contest(network, chain, scenario), folder, spoil)
        try:
            return await history.play()
        finally:
            await asyncio.gather(*(site.kill() for site in history.sites), return_exceptions=True)
            await chain.revert(snapshot)

    with TemporaryDirectory() as folder, Chain(network.port, scenario.gwei) as chain:
        try:
            return simulate(run(Path(folder), chain))
        except Exception:  # noqa: BLE001  # a crash fails this history, and the others go on
            return Result(scenario, (traceback.format_exc(),))


class _History:
    def __init__(self, contest: Contest, folder: Path, spoil: Spoil) -> None:
        self._contest, self._chain, self._scenario = contest, contest.chain, contest.scenario
        self.sites = [Site(contest, number, folder) for number in range(contest.scenario.relayers)]
        self._spoil = spoil
        self._entrants = Entrants(contest, self.sites)
        self._hostile: HostileRelayer | None = None
        self._submissions = list(contest.scenario.submissions)
        self._seen = set[tuple[Phase, int]]()
        self._faults: list[tuple[int, Fault]] = []  # with their starting times
        self._paused_until = 0
        self._reorgs = self._rounds = self._round_at = 0
        self._log = get_logger(component="simulation")

    async def play(self) -> Result:
        await self._publish()
        while wakeup := self._find_wakeup(competition := await self._run_rounds()):
            await asyncio.sleep(wakeup - now())
            if competition.phase.is_over:  # so that a relayer can close it while the prize is still on its way
                await self._chain.mine(REORG_BLOCKS)
        if (result := await self._judge()).breaches:
            await asyncio.sleep(DELIVERY_S)
            await self._chain.mine(REORG_BLOCKS)
            await self._run_rounds()
            return await self._judge()
        return result

    async def _publish(self) -> None:
        contest = self._contest
        await self._chain.mine()
        await contest.publish()
        if self._scenario.tactic:
            self._hostile = HostileRelayer(contest, self._entrants.entries)
            await self._hostile.register()
        await self._start_relayers()
        for site in self.sites:
            await contest.fund(site.address, RELAYER_FUNDS)
            self._chain.relayers.add(format_data(site.address))
            if self._scenario.is_funded_barely:
                bond = 0 if self._scenario.has_token else contest.params.bond / contest.unit
                await self._chain.fund(site.address, bond + BARE_GAS_FUNDS)
            if self._scenario.is_paid:
                await self._pay(site)

    async def _pay(self, site: Site) -> None:
        params = self._contest.params
        request = QuoteRequest(HOST, params.token, params.max_reward, params.bond, is_invited=self._scenario.slots > 0)
        try:
            quote = await site.client.fetch_quote(request)
        except Invalid as error:
            if self._scenario.is_affordable or error.reason is not Reason.RELAYER_DECLINED:
                raise
            return  # the owner is told, and publishes anyway
        owner = await site.client.sign_in(HOST, partial(sign_digest, HOST_KEY))
        transfer = await self._chain.transfer(HOST, site.address, quote.price, build_payment_memo(PROJECT))
        await owner.report_payment(PROJECT, transfer, request)

    def _find_wakeup(self, competition: Competition) -> int | None:
        """Return the time of the next event, or None if the competition and all faults are over."""
        times = [self._paused_until, *(start for start, _ in self._faults)]
        for site in self.sites:  # a relayer may back off for a while after a stall
            times += [site.down_until, site.stalled_until, site.stalled_until + HOUR]
        if not competition.phase.is_over:
            times += [FIRST_S + one.time for one in self._submissions[:1]]
            times += [
                self._contest.release_at,
                self._contest.settle_at,
                competition.claims_until,
                competition.turn_until,
            ]
            times += [now() + TICKS.get(competition.phase, 7 * DAY)]
            times += [competition.claims_until - LAST_MOMENT_S] if self._scenario.tactic is Tactic.MOVE_AWAY else []
        return min((time for time in times if time > self._round_at), default=None)

    async def _run_rounds(self) -> Competition:
        while True:
            self._rounds, self._round_at, sent = self._rounds + 1, now(), self._chain.transactions
            assert self._rounds < MAX_ROUNDS, "the competition never ends, or a relayer never stops sending"
            await self._run_round()
            if self._chain.transactions == sent and not any(site.is_busy for site in self.sites):
                return await self._contest.fetch()
            await asyncio.sleep(MINUTE)

    async def _run_round(self) -> None:
        chain, contest = self._chain, self._contest
        await chain.mine()
        sent, snapshot = chain.transactions, await chain.call("evm_snapshot")
        await contest.act(await contest.fetch())
        competition = await contest.fetch()
        self._log.info(
            "Round", hour=round((now() - FIRST_S) / HOUR, 2), phase=competition.phase.name, best=competition.best
        )
        await self._apply_faults(competition)
        if self._hostile:
            await self._hostile.act(competition)
        while self._submissions and FIRST_S + self._submissions[0].time <= now():
            submission = self._submissions.pop(0)
            await self._entrants.submit(submission.entrant, submission.gain)
            await asyncio.sleep(10)
        for site in self.sites:
            await site.work()
        if self._reorgs and chain.transactions > sent:
            self._reorgs -= 1
            for site in self.sites:  # so that they see what is about to be undone
                await site.work()
            self._log.info("Reorg", transactions=chain.transactions - sent)
            await chain.reorganise(snapshot)
            await chain.mine(CONFIRMATIONS)

    async def _apply_faults(self, competition: Competition) -> None:
        """Schedule the faults of a phase that has just begun, start those that are due, and end those that are over."""
        phase = competition.phase
        if (stage := (phase, 0 if phase is Phase.CLAIMS else competition.best)) not in self._seen:
            self._seen.add(stage)
            self._faults += [(now() + fault.delay, fault) for fault in self._scenario.faults if fault.phase is phase]
        for due in [one for one in self._faults if one[0] <= now()]:
            self._faults.remove(due)
            await self._start_fault(due[1])
        if self._paused_until:  # in every round, because a reorg can undo either call
            function = "pause" if now() < self._paused_until else "unpause"
            await self._chain.try_send(HOST, self._contest.network.usdc, function)
        await self._start_relayers()

    async def _start_relayers(self) -> None:
        for site in self.sites:
            if site.relayer is None and now() >= site.down_until:
                await site.start()
                self._spoil(site.relayer)

    async def _start_fault(self, fault: Fault) -> None:
        self._log.info("Fault", fault=str(fault))
        site, until = self.sites[fault.relayer], now() + fault.seconds
        match fault.kind:
            case Kind.OUTAGE if now() >= site.down_until + MIN_UPTIME:
                site.down_until = until
                await site.kill()
            case Kind.LOST_DISK:
                await site.lose_disk()
            case Kind.STALL:
                site.stalled_until = max(site.stalled_until, until)
            case Kind.PAUSE:
                self._paused_until = max(self._paused_until, until)
            case Kind.REORG:
                self._reorgs += 1
            case Kind.GAS:
                self._chain.gwei = fault.gwei
                await self._chain.mine()

    async def _judge(self) -> Result:
        contest, entries = self._contest, self._entrants.entries
        winner = await invariants.find_winner(contest, [*entries, *(self._hostile.entries if self._hostile else ())])
        promised = [one for one in entries if any(one.commitment in site.promised for site in self.sites)]
        breaches = await invariants.check_prize(contest, promised, winner)
        for site in self.sites:
            held = [one for one in entries if one.commitment in site.promised]
            breaches += await invariants.check_refusals(site, held) + await invariants.check_bonds(contest, site)
            if held and (await contest.fetch()).is_released:
                breaches += await invariants.check_ranks(site, held, entries)
        outcome = "free entry won" if winner in promised else "another entry won" if winner else "no winner"
        return Result(self._scenario, tuple(dict.fromkeys(breaches)), outcome, tuple(self._entrants.refusals))
