"""Writes `sealed_model.json` from the specification's layout, without the code under test."""

import hmac
import json
from hashlib import blake2b, sha256
from pathlib import Path

from nacl.bindings import crypto_aead_xchacha20poly1305_ietf_encrypt, crypto_box, crypto_scalarmult_base


def build_vector(operators, model):
    secret, market, contributor, chain_id, project_id, set_id = b"\x11" * 32, b"\x22" * 20, b"\x33" * 20, 17_000, 258, 7
    signing_keys = [bytes([number + 1]) * 32 for number in range(operators)]
    public_keys = [
        crypto_scalarmult_base(hmac.digest(key, b"zarathustra operator key/1", "sha256")) for key in signing_keys
    ]
    names = chain_id.to_bytes(32) + market + project_id.to_bytes(32) + contributor
    key = hmac.digest(secret, b"zarathustra model key/1" + names + sha256(model).digest(), "sha256")
    label = b"sealed/1" + market + project_id.to_bytes(8) + contributor + sha256(key).digest()
    file = label + set_id.to_bytes(8) + bytes([operators])
    for public in public_keys:
        ephemeral = blake2b(key=key + public, digest_size=32, person=b"entry-ephemeral").digest()
        sender = crypto_scalarmult_base(ephemeral)
        file += public + sender + crypto_box(key, blake2b(sender + public, digest_size=24).digest(), public, ephemeral)
    file += crypto_aead_xchacha20poly1305_ietf_encrypt(model, label, bytes(24), key)
    return {
        "secret": secret.hex(),
        "chain_id": chain_id,
        "market": market.hex(),
        "project_id": project_id,
        "contributor": contributor.hex(),
        "set_id": set_id,
        "signing_keys": [key.hex() for key in signing_keys],
        "public_keys": [key.hex() for key in public_keys],
        "model": model.hex(),
        "key": key.hex(),
        "file": file.hex(),
    }


if __name__ == "__main__":
    vectors = [build_vector(1, b""), build_vector(3, bytes(range(100)))]
    Path(__file__).with_name("sealed_model.json").write_text(json.dumps(vectors, indent=1) + "\n")
