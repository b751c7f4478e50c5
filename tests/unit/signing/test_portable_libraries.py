"""Tests that the libraries which replace those without wheels give the same results."""

import random
import runpy
import sys

from zarathustra.core import keccak
from zarathustra.signing import secp256k1
from zarathustra.signing.backends import FAST, load_backend


def test_keccak_without_pysha3(monkeypatch):
    monkeypatch.setitem(sys.modules, "sha3", None)
    portable = runpy.run_path(keccak.__file__)["keccak"]
    for data in map(random.Random(0).randbytes, range(300)):
        assert portable(data) == keccak.keccak(data)


def test_signatures_without_coincurve(monkeypatch):
    def recover(function, digest, signature):
        try:
            return function(digest, signature)
        except ValueError:
            return None

    monkeypatch.setitem(sys.modules, "coincurve", None)
    monkeypatch.setenv("ECC_BACKEND_CLASS", "eth_keys.backends.NativeECCBackend")
    portable, generate = runpy.run_path(secp256k1.__file__), random.Random(0).randbytes
    generator = secp256k1.compute_public_key((1).to_bytes(32))
    for _ in range(8):
        secret, digest = generate(32), generate(32)
        assert portable["compute_public_key"](secret) == secp256k1.compute_public_key(secret)
        valid = secp256k1.sign(secret, digest)
        assert portable["sign"](secret, digest) == valid
        of_infinity = generator[:32] + digest + b"\0"
        for signature in (valid, generate(64) + b"\1", of_infinity):
            expected = recover(secp256k1.recover_public_key, digest, signature)
            assert recover(portable["recover_public_key"], digest, signature) == expected


def test_bls_without_pyblst(monkeypatch):
    monkeypatch.setitem(sys.modules, "pyblst", None)
    assert type(load_backend(FAST)).__name__ == "PyEccBls"
