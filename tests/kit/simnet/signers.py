"""Runs an operator's signer service in the simnet, with an in-process client for its validators.

The signer is the production code, but without HTTP, because simulated time would advance during network I/O.
`tests/conformance/signing` checks that the real client implements the same interface.
"""

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

from services.signer import wiring
from tests.kit.simnet.connections import Lifetime
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.stage import PASSWORD, Operator
from zarathustra.bus.topics import group_name
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Attempt, BlsSignature, EcdsaSignature, Evaluation, OperatorId, TaskId
from zarathustra.core.vote import Vote
from zarathustra.operator.voting import SharedSigner, VotingKey, open_voting_key
from zarathustra.runtime.stopping import watch
from zarathustra.signing.backends import FAST
from zarathustra.signing.signer import EcdsaSigner

T = TypeVar("T")


class SimnetSigner:
    """A `Signer` backed by a simnet service. `run` is that service, which can be killed at any time."""

    def __init__(self, operator: Operator, domain: Domain) -> None:
        self._operator = operator
        self._domain = domain
        self._records = EcdsaSigner(operator.signing, domain)
        self._running: SharedSigner | None = None
        self._is_over = asyncio.Event()

    async def run(self, net: Simnet, lifetime: Lifetime) -> None:
        """Run the service until it is stopped."""
        voting = VotingKey(
            key_file=self._operator.directory / "voting.json",
            password=PASSWORD,
            vote_log_file=net.directory / f"votes-{lifetime.name}.sqlite",
            backend=FAST,
        )
        candidate = lifetime.build_bus(group_name("validator", self.operator_id), ()).candidate
        with open_voting_key(voting, self._operator.signing, self._domain) as signer:
            self._running, self._is_over = SharedSigner(signer, candidate.lease), lifetime.standing
            try:
                await lifetime.runtime.run_jobs(wiring.build_jobs(lifetime.runtime, candidate, self._running))
            finally:
                self._running = None

    @property
    def operator_id(self) -> OperatorId:
        return self._records.operator_id

    async def sign_vote(self, vote: Vote, input_hash: bytes) -> BlsSignature:
        return await self._ask(lambda signer: signer.sign_vote(vote, input_hash))

    async def find_vote(self, task_id: TaskId, attempt: Attempt, input_hash: bytes) -> Vote | None:
        return await self._ask(lambda signer: signer.find_vote(task_id, attempt, input_hash))

    def sign_evaluation(self, evaluation: Evaluation) -> EcdsaSignature:
        return self._records.sign_evaluation(evaluation)

    def sign_envelope(self, topic: str, value: bytes) -> EcdsaSignature:
        return self._records.sign_envelope(topic, value)

    async def _ask(self, question: Callable[[SharedSigner], Coroutine[Any, Any, T]]) -> T:
        """Call the signer. Like the real client, raise Retry if the service is down or is killed during the call."""
        if self._running is not None:
            self._running.check_term()
            asking = asyncio.create_task(question(self._running))
            async with watch(self._is_over) as killing:
                await asyncio.wait({asking, killing}, return_when=asyncio.FIRST_COMPLETED)
            if asking.done():
                return asking.result()
            asking.cancel()
        raise Retry(Reason.SIGNER_UNREACHABLE, "no signer answers")
