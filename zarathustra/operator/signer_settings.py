"""Mutual TLS settings for the connection between an operator's signer and its validators."""

from dataclasses import dataclass
from pathlib import Path

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.runtime.settings import collect_errors, setting
from zarathustra.signing.address import Certificates


@dataclass(frozen=True, kw_only=True)
class CertificateSettings:
    """Certificate files for mutual TLS. Signer and validators use the same settings, and may share the files."""

    signer_cert_file: Path | None = setting(
        "this service's TLS certificate (PEM), if signer and validators run on different machines", default=None
    )
    signer_key_file: Path | None = setting("private key for `SIGNER_CERT_FILE` (PEM)", default=None)
    signer_ca_file: Path | None = setting(
        "CA certificate (PEM) that signs the peer's certificate and nobody else's", default=None
    )

    def list_contradictions(self) -> list[str]:
        """Return an error message if only some of the certificate files are set."""
        return collect_errors(lambda: self.certificates)

    @property
    def certificates(self) -> Certificates | None:
        """The certificate files, or None if none is set. Raises Invalid(BAD_SETTING) if only some are set."""
        cert, key, authority = self.signer_cert_file, self.signer_key_file, self.signer_ca_file
        if cert is not None and key is not None and authority is not None:
            return Certificates(cert, key, authority)
        if cert is key is authority is None:
            return None
        raise Invalid(Reason.BAD_SETTING, "SIGNER_CERT_FILE, SIGNER_KEY_FILE and SIGNER_CA_FILE must be set together")
