"""Tries an operator's RPC URLs before it stakes, with the check that its services make when they start."""

import asyncio
import re
import ssl
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlsplit

from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.deployments.wiring import validate_deployment
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.errors import ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.runtime.settings import Secret
from zarathustra.system.private_authority import build_context

_CONTAINER_HOST: Final = re.compile(r"[\w-]+|.+\.(svc|cluster\.local|docker\.internal)\.?")
_NO_RESPONSE: Final = frozenset({Reason.RPC_UNREACHABLE, Reason.RPC_TIMEOUT})
_BAD_CERTIFICATE: Final = "ClientConnectorCertificateError"
_ADD_AUTHORITY: Final = "if a private authority issued it, add --set SSL_CERT_FILE=ITS-ROOT.pem"
_CHECK_AUTHORITY: Final = "check that the authority in SSL_CERT_FILE issued it for this host, and its expiry date"


@dataclass(frozen=True)
class NodeFault:
    """The reason why an RPC node failed. `text` omits the URL, which can contain an API key."""

    text: str
    may_be_internal: bool = False  # containers may still reach it, by a name or an authority that only they know


async def probe_nodes(urls: Secret, record: DeploymentRecord, *, authority: bytes | None = None) -> list[NodeFault]:
    """Try each of the comma-separated URLs alone, because failover would hide a broken one.

    Like the containers, this trusts the public certificate authorities and `authority`, which must be a valid PEM file.
    """
    tls = build_context(authority)
    advice = _CHECK_AUTHORITY if authority else _ADD_AUTHORITY
    probes = [_probe(number, url, record, tls, advice) for number, url in enumerate(urls.reveal_list(), start=1)]
    return [fault for fault in await asyncio.gather(*probes) if fault] if probes else [NodeFault("no URL is given")]


async def _probe(
    number: int, url: str, record: DeploymentRecord, tls: ssl.SSLContext | None, advice: str
) -> NodeFault | None:
    try:
        async with HttpRpc([url], tls=tls) as rpc:
            await validate_deployment(rpc, record)
    except ZarathustraError as error:
        if error.details.get("error") == _BAD_CERTIFICATE:
            # If this machine trusts it, so may an image that the operator has built.
            is_trusted_here = tls is not None and await _probe(number, url, record, None, advice) is None
            only_here = "this machine trusts its certificate, but our image does not"
            problem = only_here if is_trusted_here else "its certificate cannot be verified"
            return NodeFault(f"RPC URL {number}: {problem}; {advice}", is_trusted_here)
        is_internal = error.reason in _NO_RESPONSE and _CONTAINER_HOST.fullmatch(urlsplit(url).hostname or "")
        return NodeFault(f"RPC URL {number}: {error}", bool(is_internal))
    return None
