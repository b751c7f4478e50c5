"""A Kafka broker secured as in production, with TLS, authentication and ACLs."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

import trustme
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)

from devnet.parts.kafka import KafkaBroker
from devnet.parts.ports import find_free_port
from zarathustra.bus.kafka.access import BusAccess, Mechanism, Protocol

# The plaintext listener is for the administrator. Other clients use TLS, with SASL or a client certificate.
PROPERTIES = """\
listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller},\
LOGIN://127.0.0.1:{login},CERTIFICATE://127.0.0.1:{certificate}
advertised.listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller},\
LOGIN://127.0.0.1:{login},CERTIFICATE://127.0.0.1:{certificate}
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,LOGIN:SASL_SSL,CERTIFICATE:SSL
sasl.enabled.mechanisms=SCRAM-SHA-256,OAUTHBEARER
listener.name.login.scram-sha-256.sasl.jaas.config=\
org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.login.oauthbearer.sasl.jaas.config=\
org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="broker";
listener.name.certificate.ssl.client.auth=required
ssl.principal.mapping.rules=RULE:^.*CN=([^,]+).*$/$1/
ssl.keystore.type=PEM
ssl.keystore.location={keys}
ssl.truststore.type=PEM
ssl.truststore.location={authority}
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
"""


@dataclass(frozen=True)
class SecuredBroker:
    """A configured broker that is not started yet, and the connection settings for its clients."""

    broker: KafkaBroker
    login_port: int
    certificate_port: int
    folder: Path
    authority: trustme.CA

    @property
    def administrator(self) -> BusAccess:
        return BusAccess(self.broker.bootstrap_servers)

    def log_in(self, user: str, password: str) -> BusAccess:
        return BusAccess(
            f"127.0.0.1:{self.login_port}",
            protocol=Protocol.SASL_SSL,
            mechanism=Mechanism.SCRAM_SHA_256,
            username=user,
            password=password,
            ca_file=self.folder / "authority.pem",
        )

    def show_token(self, token: str) -> BusAccess:
        file = self.folder / "token"
        file.write_text(token + "\n")
        return BusAccess(
            f"127.0.0.1:{self.login_port}",
            protocol=Protocol.SASL_SSL,
            mechanism=Mechanism.OAUTHBEARER,
            token_file=file,
            ca_file=self.folder / "authority.pem",
        )

    def show_certificate(self, name: str) -> BusAccess:
        certificate = self.authority.issue_cert(name, common_name=name)
        cert_file, key_file = self.folder / f"{name}.pem", self.folder / f"{name}.key"
        certificate.cert_chain_pems[0].write_to_path(cert_file)
        certificate.private_key_pem.write_to_path(key_file)
        return BusAccess(
            f"127.0.0.1:{self.certificate_port}",
            protocol=Protocol.SSL,
            ca_file=self.folder / "authority.pem",
            cert_file=cert_file,
            key_file=key_file,
        )


def build_secured_broker(folder: Path, passwords: Mapping[str, str]) -> SecuredBroker:
    """Build a broker with the given users and its own certificate authority."""
    authority = trustme.CA()
    authority.cert_pem.write_to_path(folder / "authority.pem")
    write_java_keys(authority.issue_cert("127.0.0.1"), folder / "broker.pem")
    port, controller, login, certificate = (find_free_port() for _ in range(4))
    properties = PROPERTIES.format(
        port=port,
        controller=controller,
        login=login,
        certificate=certificate,
        keys=folder / "broker.pem",
        authority=folder / "authority.pem",
    )
    broker = KafkaBroker(
        folder / "broker", port=port, controller_port=controller, extra_properties=properties, passwords=passwords
    )
    return SecuredBroker(broker, login, certificate, folder, authority)


def write_java_keys(certificate: trustme.LeafCert, path: Path) -> None:
    """Write the key and certificate for Java, which only reads private keys in PKCS #8 format."""
    key = load_pem_private_key(certificate.private_key_pem.bytes(), password=None)
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    path.write_bytes(pem + certificate.cert_chain_pems[0].bytes())
