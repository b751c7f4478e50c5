"""The validator's settings, from the environment."""

from dataclasses import dataclass
from pathlib import Path

from zarathustra.operator.service import TaskServiceSettings
from zarathustra.operator.signer_settings import CertificateSettings
from zarathustra.operator.voting import VotingKey
from zarathustra.runtime.settings import Secret, setting
from zarathustra.signing.backends import FAST


@dataclass(frozen=True, kw_only=True)
class Settings(CertificateSettings, TaskServiceSettings):
    """Settings of the validator. It needs either remote signers or a local voting key, but not both."""

    signer_urls: tuple[str, ...] = setting(
        "remote signers to use instead of a local voting key: `unix:/path` or `tcp:host:port`",
        default=(),
    )
    bls_key_file: Path | None = setting("EIP-2335 keystore of the operator's voting (BLS) key", default=None)
    bls_key_password: Secret | None = setting("password of that keystore", default=None)
    bls_backend: str = setting("BLS library: `fast`, or the reference `py_ecc`, about 200 times slower", default=FAST)
    vote_log_file: Path | None = setting(
        "slashing-protection database (SQLite) on persistent storage; never delete it", default=None
    )
    lifetime_metrics: bool = setting(
        "scan all blocks at each start for the fee and slashing metrics; if false, fees count from the start, and "
        "slashes from a week before it",
        default=True,
    )
    http_listen: str = setting("address of `/livez`, `/readyz` and `/metrics`", default="127.0.0.1:9102")
    node_api_listen: str = setting("address of EigenLayer's AVS Node API", default="127.0.0.1:9112")

    def list_contradictions(self) -> list[str]:
        """Return an error message unless exactly one of remote signers and a local voting key is configured."""
        given = self.bls_key_file, self.bls_key_password, self.vote_log_file
        if self.signer_urls and any(given):
            return ["with SIGNER_URLS, do not set BLS_KEY_FILE, BLS_KEY_PASSWORD or VOTE_LOG_FILE"]
        if not self.signer_urls and not all(given):
            return ["set either BLS_KEY_FILE, BLS_KEY_PASSWORD and VOTE_LOG_FILE, or SIGNER_URLS"]
        return []

    @property
    def voting_key(self) -> VotingKey | None:
        """The local voting key, or None if the validator uses remote signers."""
        if self.bls_key_file is None or self.bls_key_password is None or self.vote_log_file is None:
            return None
        return VotingKey(
            key_file=self.bls_key_file,
            password=self.bls_key_password.reveal(),
            vote_log_file=self.vote_log_file,
            backend=self.bls_backend,
        )
