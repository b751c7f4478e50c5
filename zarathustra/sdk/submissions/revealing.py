"""Waits in the queue and reveals a committed model, without user interaction.

    wait for the turn ─ champion changed? ─ no ──────────────────────────┬─ upload ─ reveal
                                          └ yes ─ score locally ─ can win ┘
                                                                └ cannot ─ give up for one fee; the model stays private

A sealed model skips all of that: it is uploaded and offered at once, and its price protects it from a new champion.
Every error is retried until the submission is revealed and uploaded, or final.
"""

import asyncio
from pathlib import Path
from typing import Final

from zarathustra.chain.block_time import fetch_block_seconds
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.events.history import ChainHistory
from zarathustra.core.bond_risk import LOSES_BOND
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.events import ModelImproved
from zarathustra.core.findings import Rule
from zarathustra.core.formatting.turns import describe_plan, describe_stopping, describe_turn, describe_unscored_plan
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.reasons import MACHINE_REASONS, Reason
from zarathustra.core.rewards import compute_unpaid
from zarathustra.core.turn import LAST_BLOCKS, Action, Plan, Turn, choose_plan
from zarathustra.core.types import SubmissionIndex
from zarathustra.sdk.evaluation.dry_runs import Trial
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.network.polling import POLL_SECONDS
from zarathustra.sdk.projects.champion_records import fetch_champion_record
from zarathustra.sdk.submissions.champion_check import TryModel, predict_verdict
from zarathustra.sdk.submissions.contributor import find_submission, read_saved_parameters, show
from zarathustra.sdk.submissions.retrying import Notice, Notify, can_never_reveal, retry
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder
from zarathustra.sdk.submissions.turns import fetch_turn, wait_for_action

USUAL_BLOCKS: Final = 8  # typical blocks per turn, apart from the seed delay: reveal, evaluation and certificate


class Revealer:
    """Waits until a committed submission is first in the queue, and then reveals its model.

    If another model has become the project's best meanwhile and this one cannot beat it, the submission is forfeited
    instead, and the model stays private. The same happens if the cap would now halve its reward.
    """

    def __init__(self, client: Client, tickets: TicketFolder, ticket: Ticket, notify: Notify, score: TryModel) -> None:
        self._client = client
        self._reader = client.reader
        self._tickets = tickets
        self._ticket = ticket
        self._project_id = ticket.project_id
        self._notify = notify
        self._score = score
        self._is_wait_announced = False
        self._plan: Plan | None = None

    async def run(self) -> SubmissionIndex:
        """Reveal or forfeit the submission, retrying through outages, and return its index."""
        return await retry(self._attempt_reveal, self._notify, is_fatal=can_never_reveal)

    async def _attempt_reveal(self) -> SubmissionIndex:
        client, ticket = self._client, self._ticket
        index = await find_submission(self._reader, ticket)  # each time: a reorg can change it
        if index is None:
            raise Retry(Reason.STALE_HEAD, "the node no longer shows the commit")
        turn, model = await fetch_turn(self._reader, ticket, index), self._tickets.find_parameters(ticket)
        if turn.status is SubmissionStatus.COMMITTED and ticket.offer is None:
            if not turn.is_due and not self._is_wait_announced:
                await self._announce_wait(index, turn)
            if await wait_for_action(client, ticket, index) is Action.REVEAL:
                self._plan = self._plan or await self._choose_reveal_or_forfeit(index, model)
                if self._plan is not Plan.REVEAL:
                    await self._give_up(index)
                    return index
        await show(client, ticket, index, model)
        return index

    async def _announce_wait(self, index: SubmissionIndex, turn: Turn) -> None:
        reader = self._reader
        project = await reader.market.fetch_stored_project(self._project_id)
        now, block_seconds = (await fetch_head(reader.rpc)).timestamp_s, await fetch_block_seconds(reader.rpc)
        expected = now + int(block_seconds * turn.ahead * (project.seed_delay + USUAL_BLOCKS))
        safe_until = now + int(
            block_seconds * (project.reveal_blocks if turn.blocks_left is None else turn.blocks_left)
        )
        token = await reader.tokens.fetch(project.token)
        stopping = describe_stopping(
            safe_until,
            bond=token.format(project.bond),
            fee=token.format(project.fee),
            has_gate=await reader.market.find_gate(self._project_id) is not None,
            can_forfeit=self._can_forfeit,
        )
        signing = f"`zarathustra submission sign-reveal {self._project_id} {index} FILE` lets somebody else reveal it"
        self._notify(Notice("waiting", describe_turn(index, turn.ahead, expected), {"expected_turn": expected}))
        self._notify(Notice("you may stop", stopping, {"resume_before": safe_until}))
        self._notify(Notice("offline then?", signing))
        self._is_wait_announced = True

    @property
    def _can_forfeit(self) -> bool:
        return self._reader.deployment.get_release(self._project_id).protects_contributors

    async def _choose_reveal_or_forfeit(self, index: SubmissionIndex, model: Path | None) -> Plan:
        """Score the model if the champion has changed since its check, and report what `choose_plan` decides."""
        if model is None:
            return Plan.REVEAL
        is_overtaken = await self._has_champion_changed(index)
        if not is_overtaken and not await self._has_missed_a_win():
            return Plan.REVEAL
        project = await self._reader.market.fetch_stored_project(self._project_id)
        fee = (await self._reader.tokens.fetch(project.token)).format(project.fee)
        trial, failure = None, ""
        try:
            trial = await self._score_before_deadline(index, model, project.reveal_blocks)
        except ZarathustraError as error:
            failure = error.message
        chance = trial.promotion_chance if trial else None
        plan = choose_plan(
            trial.outcome if trial else None,
            chance,
            can_forfeit=self._can_forfeit and is_overtaken,
            owner_pays_misses=project.owner_pays_misses,
            has_late_rival=not is_overtaken,
            cap_loss=trial.cap_loss if trial else 0.0,
            is_cap_used_up=compute_unpaid(project, project.ledger, project.champion_score) == 0,
            accepts_cap=Rule.CAPPED_REWARD in self._tickets.read_accepted(self._ticket),
        )
        if trial is None:
            text = describe_unscored_plan(plan, failure, fee=fee)
        else:
            text = describe_plan(plan, chance or 0, fee=fee, cap_loss=trial.cap_loss)
        self._notify(Notice("new champion", text, {"promotion_chance": chance, "plan": plan.name.lower()}))
        return plan

    async def _has_missed_a_win(self) -> bool:
        """Return whether a rival won between the model's check and its commit, which the contracts do not excuse."""
        accepted = self._tickets.read_accepted(self._ticket)
        record, model = await fetch_champion_record(self._reader, self._project_id), self._ticket.parameters_cid
        if record.has_outdated_dry_run(model):
            return Rule.UNTRIED_MODEL not in accepted
        # An interrupted run may already have replaced the outdated dry run with a failed one.
        return record.find_dry_run(model) in LOSES_BOND and Rule.FAILS_DRY_RUN not in accepted

    async def _has_champion_changed(self, index: SubmissionIndex) -> bool:
        reader = self._reader
        if self._can_forfeit:
            return await reader.market.fetch_is_overtaken(self._project_id, index)
        committed_at = (await reader.market.fetch_stored_submission(self._project_id, index)).since
        history = ChainHistory(reader.rpc, reader.deployment)
        return bool(await history.fetch_since(ModelImproved, self._project_id, committed_at))

    async def _score_before_deadline(self, index: SubmissionIndex, model: Path, reveal_blocks: int) -> Trial:
        """Score the model locally, using at most half of the time until the reveal deadline.

        The rest is for the upload.
        """

        async def count_blocks_left() -> int:
            left = (await retry(lambda: fetch_turn(self._reader, self._ticket, index), self._notify)).blocks_left
            return reveal_blocks if left is None else left

        def is_fatal(error: ZarathustraError) -> bool:
            return isinstance(error, Invalid) or error.reason in MACHINE_REASONS

        margin = max(LAST_BLOCKS, await count_blocks_left() // 2)
        scoring = asyncio.create_task(retry(lambda: self._dry_run_model(model), self._notify, is_fatal=is_fatal))
        try:
            while not scoring.done():
                if await count_blocks_left() <= margin:
                    raise Retry(Reason.STILL_RUNNING, "the reveal deadline is too close")
                await asyncio.wait({scoring}, timeout=POLL_SECONDS)
            return scoring.result()
        finally:
            scoring.cancel()
            await asyncio.gather(scoring, return_exceptions=True)  # its sandbox must be gone before the command ends

    async def _dry_run_model(self, model: Path) -> Trial:
        content = read_saved_parameters(self._ticket, model)
        return await predict_verdict(self._reader, self._project_id, content, self._score)

    async def _give_up(self, index: SubmissionIndex) -> None:
        ticket = self._ticket
        if self._plan is Plan.FORFEIT:
            await self._client.market.forfeit(self._project_id, index)
        else:
            self._tickets.forget_parameters(ticket)  # first: a later `resume` would upload it and lose the bond
            await self._client.market.reveal(self._project_id, index, ticket.parameters_cid, ticket.salt)
