"""HTTP client for the remote signer, the service that holds the BLS key and the slashing-protection database.

      POST …/sign  key ‖ choice ─▶ signature (96 bytes)
      POST …/find  key ─▶ choice, or nothing              (`zarathustra/wire/votes.py` encodes key and choice)
      GET  …       ─▶ BLS public key (48 bytes), if this signer is active

Error responses give a reason code in the X-Reason header, and 503 means that a retry may succeed. The path includes the
chain id, contract and operator, so that a signer never serves another operator's validator.
"""

import ssl
from collections.abc import Sequence
from http import HTTPStatus
from typing import Final

from yarl import URL

from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Attempt, BlsPublicKey, BlsSignature, EcdsaSignature, Evaluation, OperatorId, TaskId
from zarathustra.core.vote import Vote
from zarathustra.signing.address import Certificates, SignerAddress, parse_address
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.signer import EcdsaSigner
from zarathustra.system.http_client import HttpClient, HttpError, Response, Timeouts
from zarathustra.wire.votes import decode_vote, encode_choice, encode_key

REASON_HEADER: Final = "X-Reason"
SIGN_SECONDS: Final = 15.0  # the signer writes to Kafka first; a retry picks up a late vote
MAX_RESPONSE_BYTES: Final = 1 << 16
FIND_SECONDS: Final = 2.0  # also the connect timeout, so that a hung signer does not delay failover


def signer_path(domain: Domain, operator: OperatorId) -> str:
    """Return the URL path under which the remote signer serves this operator on this network."""
    return f"/v1/{domain.chain_id}/{domain.verifying_contract.hex()}/{operator.hex()}"


class RemoteSigner:
    """A `Signer` that sends votes to the remote signer service for signing, and makes ECDSA signatures locally.

    Given several host:port endpoints, it uses the active one. Requests are rare, so each opens a new connection,
    which also reaches a restarted signer immediately.
    """

    def __init__(
        self,
        records: EcdsaSigner,
        domain: Domain,
        addresses: Sequence[str],
        certificates: Certificates | None = None,
    ) -> None:
        """Configure the client without connecting.

        Raises Invalid(BAD_SETTING) for a bad address or certificate file.
        """
        self._records = records
        self._path = signer_path(domain, records.operator_id)
        self._addresses = [parse_address(text, has_certificates=certificates is not None) for text in addresses]
        self._tls = None if certificates is None else certificates.follow(ssl.Purpose.SERVER_AUTH)

    @property
    def operator_id(self) -> OperatorId:
        return self._records.operator_id

    @property
    def signing_key(self) -> EcdsaSecretKey:
        return self._records.signing_key

    async def sign_vote(self, vote: Vote, input_hash: bytes) -> BlsSignature:
        """Have the remote signer sign a vote. Raises Retry(SIGNER_UNREACHABLE), or the signer's own error."""
        key = encode_key(vote.task_id, vote.attempt, input_hash)
        return BlsSignature(await self._request("POST", "/sign", key + encode_choice(vote), seconds=SIGN_SECONDS))

    async def find_vote(self, task_id: TaskId, attempt: Attempt, input_hash: bytes) -> Vote | None:
        """Return the vote that the remote signer has recorded for this attempt, or None.

        Raises Retry(SIGNER_UNREACHABLE), or the signer's own error.
        """
        key = encode_key(task_id, attempt, input_hash)
        choice = await self._request("POST", "/find", key)
        return decode_vote(key, choice)[0] if choice else None

    async def fetch_public_key(self) -> BlsPublicKey:
        """Return the BLS public key of the active signer. Raises Retry if no active signer responds."""
        return BlsPublicKey(await self._request("GET", ""))

    def sign_evaluation(self, evaluation: Evaluation) -> EcdsaSignature:
        return self._records.sign_evaluation(evaluation)

    def sign_envelope(self, topic: str, value: bytes) -> EcdsaSignature:
        return self._records.sign_envelope(topic, value)

    async def _request(self, method: str, route: str, body: bytes = b"", *, seconds: float = FIND_SECONDS) -> bytes:
        """Send a request to each signer in turn until the active one responds. Raises the last error if none does."""
        missed = Retry(Reason.SIGNER_UNREACHABLE, "no signer address is configured")
        for address in tuple(self._addresses):
            try:
                answer = await self._request_from_signer(address, method, route, body, seconds)
            except Retry as error:
                missed = error
                continue
            self._addresses.remove(address)
            self._addresses.insert(0, address)  # try it first next time
            return answer
        raise missed

    async def _request_from_signer(
        self, address: SignerAddress, method: str, route: str, body: bytes, seconds: float
    ) -> bytes:
        try:
            response = await self._send(address, method, route, body, seconds)
        except (HttpError, OSError) as error:  # the latter from the certificate's files
            kind = type(error.__cause__ or error).__name__
            raise Retry(Reason.SIGNER_UNREACHABLE, "cannot reach the signer", error=kind) from error
        if response.status != HTTPStatus.OK:
            raise _to_error(response)
        return response.body

    async def _send(self, address: SignerAddress, method: str, route: str, body: bytes, seconds: float) -> Response:
        tls = None if self._tls is None or address.socket_path else self._tls()
        if address.socket_path:
            base = URL("http://signer")
        else:
            base = URL.build(scheme="https" if tls else "http", host=address.host, port=address.port)
        timeouts = Timeouts(total=seconds, connect=FIND_SECONDS)
        async with HttpClient(timeouts, guard=None, socket_path=address.socket_path, tls=tls) as http:
            return await http.request(method, f"{base}{self._path}{route}", body=body, max_bytes=MAX_RESPONSE_BYTES)


def _to_error(response: Response) -> Retry | Invalid:
    try:
        reason = Reason.from_code(response.headers.get(REASON_HEADER, ""))
    except KeyError:  # for example, a 404 from another operator's or network's signer
        return Retry(Reason.SIGNER_UNREACHABLE, "this is not the operator's signer", status=response.status)
    if response.status == HTTPStatus.SERVICE_UNAVAILABLE:
        return Retry(reason, "the signer is not active")
    return Invalid(reason, "the signer refuses the vote")
