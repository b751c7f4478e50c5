"""The Kafka connection settings that services read from the environment."""

from dataclasses import dataclass
from pathlib import Path

from zarathustra.bus.kafka.access import BusAccess, Mechanism, Protocol
from zarathustra.runtime.settings import Secret, collect_errors, setting


@dataclass(frozen=True, kw_only=True)
class BusSettings:
    """Kafka settings, shared by all services that use it."""

    kafka_bootstrap_servers: str = setting("Kafka brokers, comma-separated, each `host:port`")
    kafka_security_protocol: Protocol = setting(
        "`PLAINTEXT`, `SSL`, `SASL_PLAINTEXT` or `SASL_SSL`", default=Protocol.PLAINTEXT
    )
    kafka_sasl_mechanism: Mechanism | None = setting(
        "`PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512` or `OAUTHBEARER`", default=None
    )
    kafka_sasl_username: str | None = setting("SASL user name", default=None)
    kafka_sasl_password: Secret | None = setting("SASL password", default=None)
    kafka_sasl_token_file: Path | None = setting(
        "file with the token for `OAUTHBEARER`, read again for each connection", default=None
    )
    kafka_ssl_ca_file: Path | None = setting(
        "CA certificate (PEM) for verifying the brokers; by default the system's", default=None
    )
    kafka_ssl_cert_file: Path | None = setting("client certificate (PEM), if the brokers require one", default=None)
    kafka_ssl_key_file: Path | None = setting("private key for `KAFKA_SSL_CERT_FILE` (PEM)", default=None)
    kafka_instance_id: str | None = setting(
        "id for static group membership: unique per replica, and stable across restarts", default=None
    )

    def list_contradictions(self) -> list[str]:
        """Return an error message if the Kafka settings contradict each other."""
        return collect_errors(lambda: self.bus_access)

    @property
    def bus_access(self) -> BusAccess:
        """The Kafka brokers and credentials. Raises Invalid(BAD_SETTING) if the settings contradict each other."""
        password = self.kafka_sasl_password
        return BusAccess(
            self.kafka_bootstrap_servers,
            protocol=self.kafka_security_protocol,
            mechanism=self.kafka_sasl_mechanism,
            username=self.kafka_sasl_username,
            password=None if password is None else password.reveal(),
            token_file=self.kafka_sasl_token_file,
            ca_file=self.kafka_ssl_ca_file,
            cert_file=self.kafka_ssl_cert_file,
            key_file=self.kafka_ssl_key_file,
        )
