"""The signer's settings, from the environment."""

from dataclasses import dataclass
from pathlib import Path

from zarathustra.operator.signer_settings import CertificateSettings
from zarathustra.operator.voting import VotingKey
from zarathustra.runtime.bus_settings import BusSettings
from zarathustra.runtime.settings import Secret, setting
from zarathustra.signing.backends import FAST


@dataclass(frozen=True, kw_only=True)
class Settings(CertificateSettings, BusSettings):
    signer_listen: str = setting(
        "address for validators: `unix:/path` or `tcp:host:port`", default="tcp:127.0.0.1:9600"
    )
    deployment_file: Path = setting("chain id, contract addresses and first block, JSON")
    operator_key_file: Path = setting("web3 v3 keystore of the operator's signing (ECDSA) key")
    operator_key_password: Secret = setting("password of that keystore")
    bls_key_file: Path = setting("EIP-2335 keystore of the operator's voting (BLS) key")
    bls_key_password: Secret = setting("password of that keystore")
    bls_backend: str = setting("BLS library: `fast`, or the reference `py_ecc`, about 200 times slower", default=FAST)
    vote_log_file: Path = setting("slashing-protection database (SQLite) on persistent storage; never delete it")
    http_listen: str = setting("address of `/livez`, `/readyz` and `/metrics`", default="127.0.0.1:9109")
    log_level: str = setting("minimum log level", default="INFO")

    @property
    def voting_key(self) -> VotingKey:
        return VotingKey(
            key_file=self.bls_key_file,
            password=self.bls_key_password.reveal(),
            vote_log_file=self.vote_log_file,
            backend=self.bls_backend,
        )
