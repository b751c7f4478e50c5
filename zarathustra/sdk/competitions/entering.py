"""The contributor's side of a competition on a hidden test set.

    register ─ wait for the test set ─ score locally ─ claim with the bond ─ wait for the turn ─ enter ─ upload ─ reveal
                                             └─ no gain: done                       └─ a better claim wins: refund

Each step is chosen from the chain's state, and the contract rejects a repeated step, so a process can be killed at any
point and restarted. A model is uploaded only after a simulated call shows that the reveal would succeed.
"""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from zarathustra.chain.block_time import fetch_block_seconds
from zarathustra.chain.holdout import require_holdout
from zarathustra.chain.nodes.answers import Refused
from zarathustra.core.competition import Claim, Competition, Phase, Registration
from zarathustra.core.entrant import (
    MAX_BETTER_CLAIMS,
    Stage,
    count_better_claims,
    find_stage_of_claim,
    find_stage_without_claim,
)
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.formatting.competitions import explain_stage
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.keccak import keccak
from zarathustra.core.outcomes import Code
from zarathustra.core.project import SubmissionStatus
from zarathustra.core.promotion import Scores
from zarathustra.core.reasons import Reason
from zarathustra.core.turn import Action, choose_action
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.formats.evaluators.holdout import find_holdout
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES, MAX_EVALUATOR_BYTES, MAX_PARAMETERS_BYTES
from zarathustra.sdk.accounts.payments import prepare_payment
from zarathustra.sdk.competitions.test_set_copies import LocalTestSetStore
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.network.polling import POLL_SECONDS
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.download import fetch_referenced_file
from zarathustra.sdk.projects.scoring import fetch_test_set
from zarathustra.sdk.projects.upload_service import find_upload_service, validate_upload
from zarathustra.sdk.submissions.contributor import (
    create_ticket,
    find_open_tickets,
    fit_to_project,
    read_saved_parameters,
    upload_model,
    uploading_model,
)
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder
from zarathustra.sdk.submissions.turns import fetch_turn
from zarathustra.store.unixfs import compute_cid

TEST_SETS: Final = "test-sets"  # subfolder of the ticket folder


@dataclass(frozen=True)
class Position:
    """Where your entry stands in a competition.

    Attributes:
        stage: The stage of your entry, such as `Stage.REGISTERED` or `Stage.WON`.
        ticket: The private record of the claimed model, or of your best one.
        scores: That model's scores on the test set, if this call computed them.
        claim: Your claim on the prize, once you have made one.
        number: The number of that claim.
    """

    project_id: ProjectId
    competition: Competition
    stage: Stage
    ticket: Ticket | None = None
    scores: Scores | None = None
    claim: Claim | None = None
    number: int = 0

    @property
    def status(self) -> str:
        """Your stage in words, with what you have to do next and by when."""
        return explain_stage(self.stage, self.competition, self.project_id)


Tell = Callable[[Position | Retry], None]


def tell_nobody(_news: Position | Retry) -> None:
    """Progress callback that does nothing."""


async def register(client: Client, tickets: TicketFolder, project_id: ProjectId, parameters: bytes) -> Ticket:
    """Register a model's hash in a competition, which costs only gas. The model stays in a private local file.

    Registering the same model again sends nothing. Raises Invalid if the model does not fit the project, the deadline
    has passed, or the project's terms could keep a model that really is better from getting the prize.
    """
    parameters = await fit_to_project(client.reader, project_id, parameters)
    cid = compute_cid(parameters)
    known = find_open_tickets(client, tickets, project_id, cid)
    if known and await _is_registered(client.reader, known[0][1]):
        tickets.keep_parameters(known[0][1], parameters)
        return known[0][1]
    await _validate_registration(client.reader, project_id, len(parameters))
    if not known:
        known = [tickets.create_once(await create_ticket(client, project_id, cid), parameters, known=())]
    path, ticket = known[0]
    try:
        await _send_registration(client, ticket)
    except Invalid:
        tickets.finish(path)  # otherwise a later `resume` would register it and might pay a bond
        raise
    return ticket


async def _validate_registration(reader: Reader, project_id: ProjectId, length: int) -> None:
    competition = await reader.holdout.fetch_competition(project_id)
    if competition.phase is not Phase.REGISTRATION:
        why = "the project is closed" if competition.phase.is_over else "the deadline has passed"
        raise Invalid(Reason.WRONG_PHASE, f"too late to register: {why}", deadline=format_date(competition.deadline))
    params = (await reader.market.fetch_project(project_id)).params
    evaluator = await reader.artefacts.fetch(params.evaluator_cid, max_bytes=MAX_EVALUATOR_BYTES)
    if find_holdout(evaluator) is None or params.tolerance:
        raise Invalid(Reason.BAD_TERMS, "this project's scores are not exact, so a true claim could lose its bond")
    find_upload_service(reader, project_id)
    validate_upload(length, params.reveal_blocks, await fetch_block_seconds(reader.rpc))


async def _send_registration(client: Client, ticket: Ticket) -> None:
    try:
        await client.holdout.register(ticket.project_id, ticket.contributor, ticket.commitment)
    except Invalid:
        if not await _is_registered(client.reader, ticket):  # otherwise an earlier process got there first
            raise


async def _is_registered(reader: Reader, ticket: Ticket) -> bool:
    return (await _fetch_entry(reader, ticket)).registered_at != 0


async def _fetch_entry(reader: Reader, ticket: Ticket) -> Registration:
    return await reader.holdout.fetch_entry(ticket.project_id, ticket.contributor, ticket.commitment)


async def fetch_position(reader: Reader, tickets: Sequence[Ticket]) -> Position:
    """Read the stage of an account's entries in a competition from the chain. `tickets` must not be empty."""
    project_id = tickets[0].project_id
    competition = await reader.holdout.fetch_competition(project_id)
    entries = [(await _fetch_entry(reader, ticket), ticket) for ticket in tickets]
    claimed = [
        await _fetch_claim_position(reader, competition, entry.number, one) for entry, one in entries if entry.number
    ]
    if claimed:
        return max(claimed, key=lambda one: (not one.stage.is_final, one.stage is not Stage.CLAIMED))
    registered = [entry.registered_at != 0 for entry, _ticket in entries]
    stage = find_stage_without_claim(competition, has_registered=any(registered), has_unregistered=not all(registered))
    return Position(project_id, competition, stage)


async def _fetch_claim_position(reader: Reader, competition: Competition, number: int, ticket: Ticket) -> Position:
    project_id = ticket.project_id
    claim = await reader.holdout.fetch_claim(project_id, number)
    is_unrevealed = False
    if competition.best == number and competition.index:
        submission = await reader.market.fetch_stored_submission(project_id, competition.index)
        is_unrevealed = submission.status is SubmissionStatus.COMMITTED
    stage = find_stage_of_claim(competition, number, claim, is_unrevealed=is_unrevealed)
    return Position(project_id, competition, stage, ticket, claim=claim, number=number)


async def _fetch_baseline(reader: Reader, project_id: ProjectId) -> Artefacts:
    """Download a competition's baseline model and the files needed to score it.

    The training data is skipped because it may be large, and the metadata because it may be unavailable.
    """
    params, fetch = (await reader.market.fetch_project(project_id)).params, reader.artefacts.fetch
    architecture = await fetch(params.architecture_cid, max_bytes=MAX_ARCHITECTURE_BYTES)
    return Artefacts(
        architecture=architecture,
        parameters=await fetch(params.parameters_cid, max_bytes=MAX_PARAMETERS_BYTES),
        evaluator=await fetch(params.evaluator_cid, max_bytes=MAX_EVALUATOR_BYTES),
        metadata=b"",
        base=await fetch_referenced_file(reader, architecture),
    )


def _get_ticket(position: Position) -> Ticket:
    if position.ticket is None:
        raise ValueError("a claim has a ticket")
    return position.ticket


class Entrant:
    """Takes one account through a competition, from its registered models to the final outcome.

    If the account registered several models, only the best one is used to claim the prize.
    """

    def __init__(self, client: Client, tickets: TicketFolder, project_id: ProjectId, tell: Tell = tell_nobody) -> None:
        """Load the local records (tickets) of the models that the account has registered in a competition.

        The callback `tell` receives each update of the account's `Position`, and each temporary error that will be
        retried. Raises Invalid(BAD_TICKET) if the account has no unfinished entry in the project.
        """
        self._client = client
        self._folder = tickets
        self._project_id = project_id
        self._tell = tell
        self._test_sets = LocalTestSetStore(tickets.path / TEST_SETS)
        self._scored: tuple[Ticket, Scores] | None = None
        self._may_have_claimed = False
        self._uploaded: SubmissionIndex | None = None
        found = tickets.list_open(client.reader.deployment, client.address).tickets
        self._tickets: dict[Path, Ticket] = {path: one for path, one in found if one.project_id == project_id}
        if not self._tickets:
            raise Invalid(Reason.BAD_TICKET, "this account has no open ticket for the project", project_id=project_id)

    async def resume(self, *, until_final: bool = False, seconds: float = float("inf")) -> Position:
        """Take the account's next steps in the competition, such as claiming the prize or revealing the model.

        This keeps waiting for further steps while the account's bond is at risk, or to the end if `until_final` is set.
        Outages are retried while waiting. After `seconds`, it returns as soon as there is nothing to do right away.
        Once the outcome is final, the local records (tickets) of the entries are archived.
        """
        clock = asyncio.get_running_loop().time
        end, is_waiting = clock() + seconds, True  # until the chain has answered, a bond may be at stake
        while True:
            try:
                position = await fetch_position(self._client.reader, list(self._tickets.values()))
                is_waiting = until_final or position.stage.is_bond_at_risk
                if position.stage is Stage.CLAIMABLE:
                    position = await self._decide_whether_to_claim(position)
                self._tell(position)
                if position.stage.is_final:
                    self._archive_local_files(position)
                    return position
                if await self._take_due_step(position):
                    continue
                if not is_waiting or clock() >= end:
                    return position
            except Retry as error:
                if not (is_waiting or self._may_have_claimed) or clock() >= end:
                    raise
                self._tell(error)
            await asyncio.sleep(POLL_SECONDS)

    async def _take_due_step(self, position: Position) -> bool:
        """Take the action for the current stage, such as claiming or revealing. Return whether the entry advanced."""
        step = {
            Stage.UNREGISTERED: self._register,
            Stage.CLAIMABLE: self._claim,
            Stage.YOUR_TURN: self._submit_claim_for_evaluation,
            Stage.REVEALING: self._reveal,
            Stage.REFUNDABLE: self._refund,
        }.get(position.stage)
        if step is None:
            if position.stage is Stage.VERIFYING and self._uploaded != position.competition.index:
                await self._upload_during_evaluation(position)
            return False
        try:
            await step(position)
        except Invalid as error:
            if error.reason is not Reason.REVERTED:
                raise
            if (await fetch_position(self._client.reader, list(self._tickets.values()))).stage is not position.stage:
                return True  # a keeper or another process was faster, or the phase has changed
            if not position.stage.is_bond_at_risk and not self._may_have_claimed:
                raise
            # The market is paused, has too few operators, or the RPC node lags. The first two stop the turn's clock.
            raise Retry(Reason.REVERTED, "the market cannot take the model now", **error.details) from error
        return True

    async def _register(self, _position: Position) -> None:
        for ticket in self._tickets.values():
            if not await _is_registered(self._client.reader, ticket):
                await _send_registration(self._client, ticket)

    async def _decide_whether_to_claim(self, position: Position) -> Position:
        """Score the account's models on the released test set, and decide whether to claim the prize with the best."""
        reader = self._client.reader
        self._scored = ticket, scores = self._scored or await self._score(position.competition)
        position = replace(position, ticket=ticket, scores=scores)
        project = await reader.market.fetch_stored_project(self._project_id)
        if scores.code is not Code.VALID or scores.gain_lower_bound < project.min_gain:
            return replace(position, stage=Stage.NO_GAIN)
        claims, entry = await reader.holdout.fetch_claims(self._project_id), await _fetch_entry(reader, ticket)
        if count_better_claims(claims, scores.gain_lower_bound, entry.registered_at) > MAX_BETTER_CLAIMS:
            return replace(position, stage=Stage.OUTRANKED)
        return position

    async def _score(self, competition: Competition) -> tuple[Ticket, Scores]:
        reader = self._client.reader
        tickets = [one for one in self._tickets.values() if await _is_registered(reader, one)]
        models = [read_saved_parameters(one, self._require_model(one)) for one in tickets]
        baseline = await _fetch_baseline(reader, self._project_id)
        test_set = await self._load_test_set(competition)
        try:
            scores = await score_test_set(baseline, test_set, models)
        except Invalid as error:
            error.add_note("The owner's test set or baseline is unusable, so nobody can win. You have staked nothing.")
            raise
        pairs = zip(tickets, scores, strict=True)
        return max(pairs, key=lambda pair: (pair[1].code is Code.VALID, pair[1].gain_lower_bound))

    async def _claim(self, position: Position) -> None:
        """Pay the bond and claim a competition's prize on chain.

        First this sends the test set to the operators' upload service, because they need it to verify the claim.
        """
        ticket, scores = self._scored or await self._score(position.competition)
        reader = self._client.reader
        await self._upload_test_set(position.competition)
        project = await reader.market.fetch_stored_project(self._project_id)
        holdout = require_holdout(reader.deployment, self._project_id).address
        value = await prepare_payment(self._client, project.token, project.bond, to=holdout)
        try:
            await self._client.holdout.claim(self._project_id, ticket.commitment, scores.gain_lower_bound, value=value)
        except Retry as error:
            self._may_have_claimed |= not isinstance(error, Refused)  # the claim may have been sent
            raise
        self._may_have_claimed = True

    async def _submit_claim_for_evaluation(self, position: Position) -> None:
        with suppress(Retry):  # a precaution only: the service pinned the file before the claim
            await self._upload_test_set(position.competition)
        await self._client.holdout.enter(self._project_id)

    async def _reveal(self, position: Position) -> None:
        client, ticket, index = self._client, _get_ticket(position), position.competition.index
        reveal = self._project_id, index, ticket.parameters_cid, ticket.salt
        try:
            await client.market.validate_reveal(*reveal)
        except Invalid:
            if choose_action(await fetch_turn(client.reader, ticket, index)) is Action.STOP_CLOCK:
                await client.market.advance_if_due(self._project_id)
            raise
        async with uploading_model(client, ticket, index, self._require_model(ticket)):
            await client.market.reveal(*reveal)
        self._uploaded = index

    async def _upload_during_evaluation(self, position: Position) -> None:
        """Upload the model again while it is being evaluated, in case the upload before the reveal failed."""
        ticket, index = _get_ticket(position), position.competition.index
        self._may_have_claimed = True  # a model that operators cannot fetch counts as a false claim
        if choose_action(await fetch_turn(self._client.reader, ticket, index)) is Action.UPLOAD:
            await upload_model(self._client, ticket, self._folder.find_parameters(ticket))
            self._uploaded = index

    async def _refund(self, position: Position) -> None:
        await self._client.holdout.refund(self._project_id, position.number)

    async def _upload_test_set(self, competition: Competition) -> None:
        uploads = find_upload_service(self._client.reader, self._project_id)
        await uploads.put_test_set(await self._load_test_set(competition))

    async def _load_test_set(self, competition: Competition) -> bytes:
        test_set = self._test_sets.find(keccak(competition.data))
        if test_set is None:
            test_set = await fetch_test_set(self._client.reader, self._project_id)
            self._test_sets.keep(test_set)
        return test_set

    def _require_model(self, ticket: Ticket) -> Path:
        path = self._folder.find_parameters(ticket)
        if path is None:
            message = "the model is no longer beside its ticket: run `submission submit` again with the same file"
            raise Invalid(Reason.BAD_TICKET, message, parameters_cid=ticket.parameters_cid)
        return path

    def _archive_local_files(self, position: Position) -> None:
        for path in self._tickets:
            self._folder.finish(path)
        self._test_sets.forget(keccak(position.competition.data))
