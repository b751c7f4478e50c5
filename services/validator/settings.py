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
    """Votes come from the operator's signers, or are signed here: never both, never neither."""

    signer_urls: tuple[str, ...] = setting(
        "instead of a voting key here: the operator's signers, `unix:/path` or `tcp:host:port`",
        default=(),
    )
    bls_key_file: Path | None = setting("EIP-2335 keystore of the operator's voting (BLS) key", default=None)
    bls_key_password: Secret | None = setting("password of that keystore", default=None)
    bls_backend: str = setting("`fast`, or `py_ecc`: the reference, some 200 times slower", default=FAST)
    vote_log_file: Path | None = setting(
        "vote log (SQLite), on a disk that survives the service; never delete it", default=None
    )
    http_listen: str = setting("address of `/livez`, `/readyz` and `/metrics`", default="127.0.0.1:9102")
    node_api_listen: str = setting("address of EigenLayer's AVS Node API", default="127.0.0.1:9112")

    def list_contradictions(self) -> list[str]:
        """See `load_settings`."""
        given = self.bls_key_file, self.bls_key_password, self.vote_log_file
        if self.signer_urls and any(given):
            return ["with SIGNER_URLS, no BLS_KEY_FILE, BLS_KEY_PASSWORD or VOTE_LOG_FILE"]
        if not self.signer_urls and not all(given):
            return ["BLS_KEY_FILE, BLS_KEY_PASSWORD and VOTE_LOG_FILE, or SIGNER_URLS"]
        return []

    @property
    def voting_key(self) -> VotingKey | None:
        """The voting key of a validator without a signer."""
        if self.bls_key_file is None or self.bls_key_password is None or self.vote_log_file is None:
            return None
        return VotingKey(
            key_file=self.bls_key_file,
            password=self.bls_key_password.reveal(),
            vote_log_file=self.vote_log_file,
            backend=self.bls_backend,
        )
