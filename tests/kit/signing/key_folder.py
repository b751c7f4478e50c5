"""An operator's key folder, with keystores that open quickly."""

from pathlib import Path

from zarathustra.sdk.operators.key_folder import KeyFolder
from zarathustra.signing.keys import BlsSecretKey, EcdsaSecretKey
from zarathustra.signing.keystore import KeystoreCost, save_bls_keystore, save_ecdsa_keystore, write_private

PASSWORD = "correct horse"


def write_key_folder(path: Path) -> KeyFolder:
    """Generate an operator's signing and voting keys, but no keeper key, and write them to `path`."""
    keys = KeyFolder(path)
    path.mkdir()
    write_private(keys.password_file, PASSWORD)
    save_ecdsa_keystore(keys.signing_file, EcdsaSecretKey.generate(), PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    save_bls_keystore(keys.voting_file, BlsSecretKey.generate(), PASSWORD, cost=KeystoreCost.DEVELOPMENT)
    return keys
