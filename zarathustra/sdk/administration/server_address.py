"""How users reach a network on one server: its URL, its own certificate, or a reverse proxy in front of it."""

import hashlib
import ssl
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import IPv6Address, ip_network
from pathlib import Path
from typing import Final

from yarl import URL

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.ssrf import IpNetwork

PROXIED_PORT: Final = 8080
RESERVED_PORT: Final = 2020  # in deploy/compose/private.caddy
INTERFACES: Final = Path("/proc/net/if_inet6")


@dataclass(frozen=True)
class ServerAddress:
    """The URL that users type, and the way in which it is served. Raises Invalid(BAD_SETTING) for a contradiction."""

    url: URL
    certificate: bytes = field(default=b"", repr=False)  # from `load_certificate`; without it, Caddy obtains one
    proxies: tuple[IpNetwork, ...] = ()
    proxied_port: int = PROXIED_PORT  # on which those proxies connect, with plain HTTP

    def __post_init__(self) -> None:
        if self.certificate and self.proxies:
            raise Invalid(Reason.BAD_SETTING, "behind a reverse proxy, give the certificate to that proxy instead")
        if self.certificate and (self.url.scheme != "https" or self.port == 80):
            raise Invalid(Reason.BAD_SETTING, "a certificate needs an https:// URL, with another port than 80")
        if any(one.prefixlen == 0 for one in self.proxies):
            raise Invalid(Reason.BAD_SETTING, "name only your proxy's addresses, or anybody could forge a visitor's")
        if self.port == RESERVED_PORT or (self.port == 443 and self._is_plain):
            raise Invalid(Reason.BAD_SETTING, f"the server cannot use port {self.port} for this: choose another one")

    @property
    def port(self) -> int | None:
        """The port on which this server listens."""
        return self.proxied_port if self.proxies else self.url.port

    @property
    def _is_plain(self) -> bool:
        return bool(self.proxies) or self.url.scheme == "http"

    def list_variables(self) -> dict[str, str]:
        """Return the variables for `.env`. The certificate's hash makes Compose restart Caddy after a renewal."""
        return {
            "URL": str(self.url),
            "DOMAIN": str(self.url.host),
            "WEB_PORT": str(self.port),
            "HTTP_PORT": str(self.port if self._is_plain else 80),
            "CERTIFICATE_HASH": hashlib.sha256(self.certificate).hexdigest()[:16] if self.certificate else "",
            "TRUSTED_PROXIES": format_ranges(self.proxies),
        }


def parse_ranges(texts: Iterable[str]) -> tuple[IpNetwork, ...]:
    """Parse IP addresses and CIDR ranges, also from lists with commas. Raises Invalid(BAD_SETTING)."""
    try:
        return tuple(ip_network(one) for text in texts for one in text.replace(",", " ").split() or [text])
    except ValueError as error:
        raise Invalid(Reason.BAD_SETTING, f"expected an IP address or a range such as 10.0.0.0/8: {error}") from error


def format_ranges(ranges: Iterable[IpNetwork]) -> str:
    """Format ranges for the Caddyfile."""
    return " ".join(map(str, ranges))


def load_certificate(chain: Path, key: Path, host: str) -> bytes:
    """Return a certificate chain with its key, in PEM. Raises Invalid(BAD_SETTING) if browsers would refuse it."""
    server, client = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # only the users' machines need to trust its issuer
    client.hostname_checks_common_name = False  # as in browsers
    try:
        server.load_cert_chain(chain, key, password=b"")
        client.load_verify_locations(chain)
        _shake_hands(client, server, host)
    except ssl.SSLCertVerificationError as error:
        raise Invalid(Reason.BAD_SETTING, f"cannot use {chain}: {error.verify_message}") from error
    except OSError as error:
        advice = f"{chain} must be a PEM certificate, and {key} must be its PEM key, without a password"
        raise Invalid(Reason.BAD_SETTING, advice, cause=error) from error
    return b"\n".join(file.read_bytes() for file in dict.fromkeys((chain, key)))


def _shake_hands(client: ssl.SSLContext, server: ssl.SSLContext, host: str) -> None:
    """Run a TLS handshake in memory, so that OpenSSL checks the certificate's names and dates."""
    requests, responses = ssl.MemoryBIO(), ssl.MemoryBIO()
    visitor = client.wrap_bio(responses, requests, server_hostname=host)
    for side in (visitor, server.wrap_bio(requests, responses, server_side=True)):
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    visitor.do_handshake()


def list_ipv6_variables(chain_id: int, interfaces: Path = INTERFACES) -> dict[str, str]:
    """Return the variables of Caddy's Docker network. Docker cannot give it IPv6 on a machine that has none."""
    lines = interfaces.read_text(encoding="ascii").splitlines() if interfaces.exists() else []
    addresses = (IPv6Address(int(line.split()[0], 16)) for line in lines)
    has_ipv6 = any(not (one.is_loopback or one.is_link_local) for one in addresses)
    return {"IPV6": str(has_ipv6).lower(), "IPV6_SUBNET": f"fd7a:{chain_id >> 16:x}:{chain_id & 0xFFFF:x}::/64"}
