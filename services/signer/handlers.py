"""The signer's HTTP handlers, which sign votes and never any other data.

    POST …/sign  vote ─▶ check for a conflict ─▶ send to the lease topic ─▶ write to the database ─▶ signature
    POST …/find  task, attempt, input ─▶ the earlier vote, or nothing
    GET  …       the public voting key

See `zarathustra/signing/remote.py` for the client and encoding, and `zarathustra/operator/voting.py` for the checks.
"""

from collections.abc import Awaitable, Callable
from http import HTTPStatus
from typing import Final

from aiohttp import web

from zarathustra.core.errors import Invalid, Retry
from zarathustra.operator.voting import SharedSigner
from zarathustra.runtime.web.body import find_status, read_within
from zarathustra.signing.remote import REASON_HEADER
from zarathustra.telemetry.log import get_logger
from zarathustra.telemetry.metrics import Metrics
from zarathustra.wire.votes import KEY_BYTES, decode_key, decode_vote, encode_choice

BODY_SECONDS: Final = 5.0

Answer = Callable[[bytes], Awaitable[bytes]]


class VoteSigningHandler:
    """Serves signing requests from an operator's validators while this signer is the leader among its replicas."""

    def __init__(self, signer: SharedSigner, metrics: Metrics) -> None:
        self._signer = signer
        self._log = get_logger(component="signer")
        self._signed = metrics.counter("signed_votes", "Votes signed, including repeats")
        self._refused = metrics.counter("refused_requests", "Rejected requests", ["reason"])

    def build_routes(self, path: str) -> list[web.RouteDef]:
        """Return the signer's routes under the operator-specific prefix `path`."""
        return [
            web.post(f"{path}/sign", self._build_http_handler(self.sign)),
            web.post(f"{path}/find", self._build_http_handler(self.find)),
            web.get(path, self._build_http_handler(self.identify)),
        ]

    async def sign(self, body: bytes) -> bytes:
        """Sign the vote encoded in `body`, and return the BLS signature.

        Raises Invalid(ALREADY_VOTED) for a conflicting vote, and Retry(LEASE_LOST) if this replica is not the leader.
        """
        vote, input_hash = decode_vote(body[:KEY_BYTES], body[KEY_BYTES:])
        signature = await self._signer.sign_vote(vote, input_hash)
        self._signed.inc()
        self._log.info("Vote signed", task_id=vote.task_id, attempt=vote.attempt, approved=vote.approved)
        return signature

    async def find(self, body: bytes) -> bytes:
        """Return the operator's encoded vote on a task, attempt and input, or empty bytes if it has not voted."""
        vote = await self._signer.find_vote(*decode_key(body))
        return b"" if vote is None else encode_choice(vote)

    async def identify(self, _body: bytes) -> bytes:
        return self._signer.public_key

    def _build_http_handler(self, answer: Answer) -> Callable[[web.Request], Awaitable[web.Response]]:
        async def on_request(request: web.Request) -> web.Response:
            try:
                self._signer.check_term()  # a standby may not know the latest votes
                return web.Response(body=await answer(await read_within(BODY_SECONDS, request.read)))
            except Retry as error:
                return self._error_response(error, HTTPStatus.SERVICE_UNAVAILABLE)
            except Invalid as error:
                return self._error_response(error, find_status(error))

        return on_request

    def _error_response(self, error: Retry | Invalid, status: int) -> web.Response:
        self._refused.labels(reason=error.reason.code).inc()
        return web.Response(status=status, headers={REASON_HEADER: error.reason.code}, text=str(error))
