"""Compares the operations on secp256k1 with those of eth-keys, an independent implementation."""

import random

import pytest
from eth_keys.datatypes import PrivateKey

from zarathustra.core import secp256k1


@pytest.mark.parametrize("seed", range(8))
def test_keys_and_signatures_equal_those_of_eth_keys(seed):
    generate = random.Random(seed).randbytes
    secret, digest = generate(32), generate(32)
    reference = PrivateKey(secret)
    signature = secp256k1.sign(secret, digest)

    assert signature == reference.sign_msg_hash(digest).to_bytes()
    assert secp256k1.compute_public_key(secret) == reference.public_key.to_bytes()
    assert secp256k1.recover_public_key(digest, signature) == reference.public_key.to_bytes()


def test_signature_of_the_point_at_infinity_has_no_key():
    generator, digest = secp256k1.compute_public_key((1).to_bytes(32)), bytes(range(32))
    with pytest.raises(ValueError, match="recovery"):
        secp256k1.recover_public_key(digest, generator[:32] + digest + b"\0")
