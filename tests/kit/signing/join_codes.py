"""Join codes for tests that have the host's key but no client."""

from zarathustra.core.digests import Domain, invitation_digest
from zarathustra.core.types import ProjectId
from zarathustra.signing.ecdsa import compute_address, sign_digest
from zarathustra.signing.join_codes import JoinCode
from zarathustra.signing.keys import EcdsaSecretKey

CODE_KEY = EcdsaSecretKey.from_int(0xC0DE)


def create_join_code(
    domain: Domain, project_id: ProjectId, host_key: EcdsaSecretKey, key: EcdsaSecretKey = CODE_KEY
) -> JoinCode:
    return JoinCode(project_id, key, sign_digest(host_key, invitation_digest(domain, project_id, compute_address(key))))
