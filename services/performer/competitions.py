"""Finds the maintenance calls that competitions need on Holdout: `skip`, `prolong`, `settle`, `refund` and `sweep`.

A competition whose test set is checked needs such calls from its deadline on, and any other once it has a claim. These
are polled round-robin, and a simulation decides whether a call is due, so pauses, disputes and reorgs need no logic
here. After a restart, all state is read again from the RPC node.
"""

import asyncio
from collections.abc import Mapping, Sequence
from itertools import islice
from typing import Final, NamedTuple

from zarathustra.chain.calls import fetch_head
from zarathustra.chain.events.history import ChainHistory
from zarathustra.chain.holdout import HoldoutReader
from zarathustra.chain.market import MarketReader
from zarathustra.chain.nodes.answers import HistoryPruned
from zarathustra.chain.nodes.rpc import Rpc
from zarathustra.chain.operator_sender import HoldoutCall, HoldoutSender
from zarathustra.chain.port import Deployment
from zarathustra.core.competition import NO_COMPETITION, Competition, Phase
from zarathustra.core.competition.duties import CompetitionState, Role, Step, list_duties
from zarathustra.core.competition.rulesets import get_ruleset
from zarathustra.core.project import ProjectStatus, market_of
from zarathustra.core.types import BlockNumber, ProjectId

# These limit the work per block. Users control the number of competitions and claims, and other projects would wait.
MAX_POLLED: Final = 32
MAX_REFUNDS: Final = 32
REORG_BLOCKS: Final = 64  # a reorg up to this depth cannot make us miss a claim or a competition's end
DISCOVERY_EVENTS: Final = ("GuaranteeOffered", "ClaimMade")


class _ObservedPhase(NamedTuple):
    """A competition's phase, the number of its leading entry (claim), and the block since which both are unchanged."""

    phase: Phase = Phase.NONE
    best: int = 0
    since: BlockNumber = BlockNumber(0)


class CompetitionWatcher:
    """Polls all competitions for maintenance calls that are due. Methods raise Retry if no RPC node responds."""

    def __init__(self, rpc: Rpc, deployment: Deployment, sender: HoldoutSender) -> None:
        self.sender = sender
        self._rpc = rpc
        self._deployment = deployment
        self._holdout = HoldoutReader(rpc, deployment)
        self._market = MarketReader(rpc, deployment)
        self._history = ChainHistory(rpc, deployment)
        self._watched: dict[ProjectId, _ObservedPhase] = {}  # in polling order
        self._registering: dict[ProjectId, int] = {}  # not polled before their deadlines, in Unix seconds
        self._refunding: dict[ProjectId, int] = {}  # the next claim to check, in polling order
        self._unfinished: set[ProjectId] = set()
        self._scanned: BlockNumber | None = None

    @property
    def has_backlog(self) -> bool:
        """Whether one block is not enough to check all competitions and refunds."""
        return len(self._watched) > MAX_POLLED or bool(self._refunding)

    async def discover(self, projects: Sequence[ProjectId], head: BlockNumber) -> None:
        """Start watching the competitions that were opened, got a claim or reached their deadline since the last call.

        Every project that is new among the unfinished `projects` is watched too, so no old event logs are needed.
        """
        new = [one for one in reversed(projects) if one not in self._unfinished]
        found = [one for one in new if market_of(one) in self._deployment.holdouts]
        if self._scanned is not None:
            first = BlockNumber(max(min(self._scanned, head) - REORG_BLOCKS, self._deployment.deployed_at))
            try:
                found += await self._history.fetch_competitions_between(DISCOVERY_EVENTS, first, head)
            except HistoryPruned:  # after a long pause, any competition may have changed
                found = [one for one in reversed(projects) if market_of(one) in self._deployment.holdouts]
        if self._registering:
            now_s = (await fetch_head(self._rpc)).timestamp_s
            found += [project_id for project_id, deadline in self._registering.items() if now_s >= deadline]
        for project_id in found:
            self._registering.pop(project_id, None)
            self._watched.setdefault(project_id, _ObservedPhase())
        self._scanned, self._unfinished = head, set(projects)

    async def poll(self, head: BlockNumber) -> dict[ProjectId, Competition]:
        """Read the next MAX_POLLED competitions, and return those that may need a call."""
        batch = list(islice(self._watched, MAX_POLLED))
        for project_id in batch:
            self._watched[project_id] = self._watched.pop(project_id)
        competitions = await asyncio.gather(*map(self._fetch_competition, batch))
        active = {}
        for project_id, competition in zip(batch, competitions, strict=True):
            if not (competition.claims or get_ruleset(competition).has_owner_deadlines):
                del self._watched[project_id]
            elif competition.phase is Phase.REGISTRATION:
                self._registering[project_id] = competition.deadline
                del self._watched[project_id]
            else:
                self._update_watched(project_id, _ObservedPhase(competition.phase, competition.best, head))
                active[project_id] = competition
        return active

    async def find_due(self, competitions: Mapping[ProjectId, Competition]) -> list[HoldoutCall]:
        """Return the calls that would succeed now: at most one per polled competition, and one page of refunds."""
        calls = await asyncio.gather(*(self._find_phase_call(*item) for item in competitions.items()))
        return [*filter(None, calls), *await self._find_refunds_or_sweep()]

    async def _fetch_competition(self, project_id: ProjectId) -> Competition:
        is_new = self._watched[project_id].phase is Phase.NONE
        if is_new and await self._holdout.fetch_phase(project_id) is Phase.NONE:  # a continuous project
            return NO_COMPETITION
        return await self._holdout.fetch_competition(project_id)

    async def _find_phase_call(self, project_id: ProjectId, competition: Competition) -> HoldoutCall | None:
        for duty in list_duties(CompetitionState(competition), Role.KEEPER):
            call = HoldoutCall(market_of(project_id), duty.step.value, (project_id,))
            if await self.sender.is_due(call) and (
                duty.step is not Step.PROLONG or await self._has_baseline(project_id)
            ):
                return call
        return None

    async def _has_baseline(self, project_id: ProjectId) -> bool:
        """Return whether a project's baseline was evaluated.

        An owner who withholds it blocks its own competition, and could otherwise make keepers prolong it for months.
        """
        return (await self._market.fetch_stored_project(project_id)).status is not ProjectStatus.BASELINE

    def _update_watched(self, project_id: ProjectId, now: _ObservedPhase) -> None:
        before = self._watched[project_id]
        if (now.phase, now.best) != (before.phase, before.best):
            self._watched[project_id] = now
            if now.phase.is_over or now.phase in (Phase.TURN, Phase.VERIFICATION):
                self._refunding[project_id] = 1  # a claim or the competition may have ended
        elif now.phase.is_over and now.since - before.since >= REORG_BLOCKS:
            del self._watched[project_id]
            self._refunding[project_id] = 1  # check once more, in case a reorg undid a refund

    async def _find_refunds_or_sweep(self) -> list[HoldoutCall]:
        """Return the due bond refunds for the next page of a competition's entrants.

        A page is checked again until none of its refunds is due, so a failed refund is retried. After the last page,
        this returns the contract's `sweep` call if it is due. That call is not retried, because an attacker could keep
        it due forever by sending tiny amounts to the contract.
        """
        project_id = next(iter(self._refunding), None)
        if project_id is None:
            return []
        first = self._refunding[project_id] = self._refunding.pop(project_id)
        claims = await self._holdout.fetch_claim_page(project_id, first, MAX_REFUNDS)
        state = CompetitionState(await self._holdout.fetch_competition(project_id), dict(enumerate(claims, first)))
        market = market_of(project_id)
        calls = [
            HoldoutCall(market, duty.step.value, (project_id, duty.number))
            for duty in list_duties(state, Role.KEEPER)
            if duty.step is Step.REFUND
        ]
        if due := await self._select_due(calls):
            return due
        if len(claims) == MAX_REFUNDS:
            self._refunding[project_id] = first + MAX_REFUNDS
            return []
        token = (await self._market.fetch_stored_project(project_id)).token
        due = await self._select_due([HoldoutCall(market, "sweep", (token,))])
        del self._refunding[project_id]
        return due

    async def _select_due(self, calls: Sequence[HoldoutCall]) -> list[HoldoutCall]:
        answers = await asyncio.gather(*map(self.sender.is_due, calls))
        return [call for call, is_due in zip(calls, answers, strict=True) if is_due]
