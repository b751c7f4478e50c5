"""Listen addresses and mutual TLS certificates for connections between validators and the remote signer."""

import ssl
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import urlsplit

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason


@dataclass(frozen=True)
class Certificates:
    """The PEM files for one side of mutual TLS. Any certificate from the CA is accepted, so use a dedicated CA."""

    cert_file: Path
    key_file: Path
    ca_file: Path

    def follow(self, other_side: ssl.Purpose) -> Callable[[], ssl.SSLContext]:
        """Return a function that builds a TLS context from the current certificate files, so renewals need no restart.

        If the files are temporarily invalid, as during a renewal, that function returns the last valid context. This
        method raises Invalid(BAD_SETTING) if the files are invalid from the start.
        """
        last = [self._build_context(other_side)]

        def build() -> ssl.SSLContext:
            with suppress(Invalid):
                last[0] = self._build_context(other_side)
            return last[0]

        return build

    def build_server_context(self) -> ssl.SSLContext:
        """Build a server TLS context that reloads the certificates for each connection. Raises Invalid(BAD_SETTING)."""
        build, context = self.follow(ssl.Purpose.CLIENT_AUTH), self._build_context(ssl.Purpose.CLIENT_AUTH)
        context.sni_callback = lambda connection, _name, _context: setattr(connection, "context", build())
        return context

    def _build_context(self, other_side: ssl.Purpose) -> ssl.SSLContext:
        """Build a TLS context that requires a peer certificate.

        Raises Invalid(BAD_SETTING) if the files are invalid.
        """
        try:
            context = ssl.create_default_context(other_side, cafile=self.ca_file)
            context.load_cert_chain(self.cert_file, self.key_file, password="")  # or OpenSSL would prompt
        except OSError as error:  # includes ssl.SSLError
            raise Invalid(Reason.BAD_SETTING, "cannot load the signer's certificates", cause=error) from error
        context.verify_mode = ssl.CERT_REQUIRED  # servers do not require one by default
        return context


@dataclass(frozen=True)
class SignerAddress:
    """The remote signer's Unix socket, or host and port. Anyone who can connect can cast the operator's votes."""

    socket_path: str = ""
    host: str = ""
    port: int = 0


def parse_address(text: str, *, has_certificates: bool) -> SignerAddress:
    """Parse a signer address: `unix:/path` or `tcp:host:port`.

    Raises Invalid(BAD_SETTING) if it is malformed, or if it is not local and there are no TLS certificates.
    """
    scheme, _, rest = text.partition(":")
    if scheme == "unix" and rest.startswith("/"):
        return SignerAddress(socket_path=rest)
    try:
        parts = urlsplit(f"//{rest}")
        host, port = parts.hostname, parts.port
    except ValueError:  # invalid port
        host = port = None
    if scheme != "tcp" or host is None or port is None:
        raise Invalid(Reason.BAD_SETTING, "the signer's address must be unix:/path or tcp:host:port", address=text)
    if not has_certificates and not _is_loopback(host):
        raise Invalid(Reason.BAD_SETTING, "a signer on another machine needs mutual TLS certificates", address=text)
    return SignerAddress(host=host, port=port)


def _is_loopback(host: str) -> bool:
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
