"""Signs the public key for which contributors seal their models, so that any account can publish it."""

from zarathustra.core.digests import Domain, operator_key_digest
from zarathustra.core.sealing import SignedKey
from zarathustra.core.types import OperatorId
from zarathustra.signing.ecdsa import compute_address, sign_digest
from zarathustra.signing.keys import EcdsaSecretKey


def sign_operator_key(signing_key: EcdsaSecretKey, domain: Domain, public: bytes) -> SignedKey:
    """Sign an X25519 public key. `domain` is that of the contract OperatorKeys."""
    signer = OperatorId(compute_address(signing_key))
    return SignedKey(signer, public, sign_digest(signing_key, operator_key_digest(domain, signer, public)))
