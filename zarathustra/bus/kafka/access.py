"""Kafka connection settings: broker addresses, TLS and SASL credentials."""

from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason


class Protocol(StrEnum):
    """Kafka's security protocols, which select TLS encryption and SASL authentication."""

    PLAINTEXT = "PLAINTEXT"
    SSL = "SSL"
    SASL_PLAINTEXT = "SASL_PLAINTEXT"
    SASL_SSL = "SASL_SSL"


class Mechanism(StrEnum):
    """The supported SASL mechanisms: password-based, or a token that another program renews."""

    PLAIN = "PLAIN"
    SCRAM_SHA_256 = "SCRAM-SHA-256"
    SCRAM_SHA_512 = "SCRAM-SHA-512"
    OAUTHBEARER = "OAUTHBEARER"


ENCRYPTED: Final = frozenset({Protocol.SSL, Protocol.SASL_SSL})
WITH_LOGIN: Final = frozenset({Protocol.SASL_PLAINTEXT, Protocol.SASL_SSL})


@dataclass(frozen=True)
class BusAccess:
    """Kafka broker addresses and this client's credentials. The default is plaintext without authentication.

    `cert_file` and `key_file` are the client certificate for mutual TLS. Raises Invalid(BAD_SETTING), listing every
    setting that is missing or has no effect.
    """

    bootstrap_servers: str  # comma-separated, each host:port
    protocol: Protocol = Protocol.PLAINTEXT
    mechanism: Mechanism | None = None
    username: str | None = None
    password: str | None = field(default=None, repr=False)
    token_file: Path | None = None  # read again for each connection
    ca_file: Path | None = None  # PEM; defaults to the system's trusted certificates
    cert_file: Path | None = None
    key_file: Path | None = None

    def __post_init__(self) -> None:
        problems = self._find_problems()
        if problems:
            raise Invalid(Reason.BAD_SETTING, f"access to Kafka with {self.protocol}: {'; '.join(problems)}")

    @property
    def is_encrypted(self) -> bool:
        return self.protocol in ENCRYPTED

    def _find_problems(self) -> list[str]:
        has_login = self.protocol in WITH_LOGIN
        is_by_token = self.mechanism is Mechanism.OAUTHBEARER
        rules = (
            ("the SASL mechanism", self.mechanism, has_login),
            ("the user name", self.username, has_login and not is_by_token),
            ("the password", self.password, has_login and not is_by_token),
            ("the token file", self.token_file, has_login and is_by_token),
            ("the client's certificate", self.cert_file, self.key_file is not None),
            ("the key of the client's certificate", self.key_file, self.cert_file is not None),
        )
        problems = [f"{name} is missing" for name, value, is_needed in rules if is_needed and value is None]
        problems += [f"{name} has no effect" for name, value, is_needed in rules[:4] if value and not is_needed]
        if not self.is_encrypted and (self.ca_file or self.cert_file):
            problems.append("certificates have no effect")
        # Confluent Cloud shows addresses with a scheme, which would never resolve. A missing setting is None here.
        if "://" in (self.bootstrap_servers or ""):
            problems.append("brokers are host:port, without a scheme such as SASL_SSL://")
        return problems
