"""Detects votes with this operator's key that its own signer did not sign, as when one key runs on two brokers.

Leases hold only within one broker, so two such validators could sign conflicting votes and be slashed.

    vote with our key ─▶ its proposal is known? ─▶ missing from our database? ─▶ BLS signature valid?
      ─▶ add it to our database ─▶ task began after our start? ─▶ stop voting

A peer cannot forge such a vote, and replaying one achieves nothing: it is either in the database, or its task began
before this process did. In that case the database was lost or restored, and the vote repairs it.
"""

import asyncio
from contextlib import suppress
from typing import Final, NamedTuple

from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.digests import Domain, vote_digest
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.messages import AttestationSigned
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Task
from zarathustra.core.types import Attempt, BlockNumber, BlsSignature, TaskId
from zarathustra.core.vote import Vote
from zarathustra.operator.chain_state.head import BlockClock
from zarathustra.operator.chain_state.view import ChainView
from zarathustra.runtime.lifecycle import Runtime
from zarathustra.signing.backends import FAST, load_backend
from zarathustra.signing.signer import Signer
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics

MAX_REMEMBERED: Final = 10_000  # attempts and proposals; a peer can replay the votes of every old task
MAX_IN_ATTEMPT: Final = 8  # more than reorgs cause; whoever steals the signing key can send any number
# A replica that has just lost its lease also lacks its successor's votes, and needs a moment to notice.
CONFIRM_BLOCKS: Final = 2


class _Proposal(NamedTuple):
    """The facts that a vote does not state. After a reorg, an honest operator votes again on another input."""

    input_hash: bytes
    task: Task


class ForeignVotes:
    """Compares the votes that carry this operator's key with its slashing-protection database."""

    def __init__(self, signer: Signer, view: ChainView, clock: BlockClock, domain: Domain, metrics: Metrics) -> None:
        self._signer = signer
        self._view = view
        self._clock = clock
        self._domain = domain
        self._started_at: BlockNumber | None = None
        self._proposals = BoundedDict[bytes, _Proposal](MAX_REMEMBERED)  # by evaluation hash
        self._unchecked = BoundedDict[tuple[TaskId, Attempt], dict[Vote, BlsSignature]](MAX_REMEMBERED)
        self._confirming = asyncio.Lock()  # signing the same vote meanwhile would hide the evidence
        self._stopped = asyncio.Event()
        self._log = get_logger(component="validator")
        metrics.gauge("key_in_use", "1 if voting has stopped because another validator uses the key").set_function(
            self._stopped.is_set
        )

    async def watch(self, runtime: Runtime) -> None:
        """Note the block at which the service starts, and mark it as not ready once it has stopped voting.

        The process does not exit, because a supervisor would restart it, and it would vote again.
        """
        self._started_at = await self._clock.wait_for(0)
        await self._stopped.wait()
        runtime.health.wait_for("voting", Reason.KEY_IN_USE.code)
        await runtime.stop.wait()

    async def on_proposal(self, evaluation_hash: bytes, input_hash: bytes, task: Task, attempt: Attempt) -> None:
        """Remember a proposal that matches the chain, and check any vote on it that arrived first."""
        self._proposals[evaluation_hash] = _Proposal(input_hash, task)
        await self._check_attempt(task.task_id, attempt)

    async def on_own_vote(self, message: AttestationSigned) -> None:
        """Check a vote whose envelope has this operator's signature."""
        votes = self._unchecked.setdefault((message.task_id, message.attempt), {})
        if len(votes) < MAX_IN_ATTEMPT:
            votes[Vote(message.task_id, message.attempt, message.evaluation_hash, message.approved)] = message.signature
        await self._check_attempt(message.task_id, message.attempt)

    async def find_objection(self, vote: Vote, input_hash: bytes) -> Reason | None:
        """Return why this vote must not be signed, or None."""
        async with self._confirming:
            if self._stopped.is_set():
                return Reason.KEY_IN_USE
        for other in self._unchecked.get((vote.task_id, vote.attempt), {}):
            proposal = self._proposals.get(other.evaluation_hash)
            if other != vote and (proposal is None or proposal.input_hash == input_hash):
                return Reason.ALREADY_VOTED
        return None

    async def _check_attempt(self, task_id: TaskId, attempt: Attempt) -> None:
        votes = self._unchecked.get((task_id, attempt), {})
        for vote, signature in list(votes.items()):
            if (proposal := self._proposals.get(vote.evaluation_hash)) is not None:
                with suppress(Retry):  # the vote stays unchecked, so we still do not contradict it
                    await self._check(vote, signature, proposal)
                    votes.pop(vote, None)

    async def _check(self, vote: Vote, signature: BlsSignature, proposal: _Proposal) -> None:
        if await self._is_ours(vote, proposal) or not await self._is_authentic(vote, signature, proposal.task):
            return
        if self._started_at is None or proposal.task.seed_block <= self._started_at:
            await self._adopt(vote, proposal)
            self._log.warning("Earlier vote was missing from the slashing-protection database", task_id=vote.task_id)
            return
        async with self._confirming:
            if self._stopped.is_set():
                return
            await self._clock.wait_for(self._clock.head + CONFIRM_BLOCKS)
            if not await self._is_ours(vote, proposal):
                await self._adopt(vote, proposal)
                self._stopped.set()
                self._log.error(
                    "Voting stopped: another validator uses this key. Stop it, import its votes, and restart this one",
                    reason=Reason.KEY_IN_USE.code,
                    task_id=vote.task_id,
                )

    async def _is_ours(self, vote: Vote, proposal: _Proposal) -> bool:
        return await self._signer.find_vote(vote.task_id, vote.attempt, proposal.input_hash) == vote

    async def _is_authentic(self, vote: Vote, signature: BlsSignature, task: Task) -> bool:
        """Return whether the voting key signed the vote. The envelope proves only that the signing key did."""
        seat = (await self._view.fetch_operators(task.set_version)).find(self._signer.operator_id)
        if seat is None:
            return False
        try:
            load_backend(FAST).verify(seat.public_key, vote_digest(self._domain, vote), signature)
        except Invalid:
            return False
        return True

    async def _adopt(self, vote: Vote, proposal: _Proposal) -> None:
        """Add a vote to the database by signing it again. Raises Retry(LEASE_LOST) in a former leader."""
        with suppress(Invalid):  # we have already signed a conflicting vote
            await self._signer.sign_vote(vote, proposal.input_hash)
