"""The settings by which an operator's signer and its validators know each other."""

from dataclasses import dataclass
from pathlib import Path

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.runtime.settings import list_refusals, setting
from zarathustra.signing.address import Certificates


@dataclass(frozen=True, kw_only=True)
class CertificateSettings:
    """Both sides have the same settings, and may have the same files."""

    signer_cert_file: Path | None = setting(
        "this side's certificate, PEM, where signer and validators are on several machines", default=None
    )
    signer_key_file: Path | None = setting("the key of that certificate, PEM", default=None)
    signer_ca_file: Path | None = setting(
        "PEM file of who signs the other side's certificate, and no others", default=None
    )

    def list_contradictions(self) -> list[str]:
        """See `load_settings`."""
        return list_refusals(lambda: self.certificates)

    @property
    def certificates(self) -> Certificates | None:
        """The certificates, or None without any. Raises Invalid(BAD_SETTING) when one of the files is missing."""
        cert, key, authority = self.signer_cert_file, self.signer_key_file, self.signer_ca_file
        if cert is not None and key is not None and authority is not None:
            return Certificates(cert, key, authority)
        if cert is key is authority is None:
            return None
        raise Invalid(Reason.BAD_SETTING, "SIGNER_CERT_FILE, SIGNER_KEY_FILE and SIGNER_CA_FILE need each other")
