"""Tests that the libraries which replace those without wheels give the same results."""

import random
import runpy
import sys

from zarathustra.core import keccak
from zarathustra.signing.backends import FAST, load_backend


def test_keccak_without_pysha3(monkeypatch):
    monkeypatch.setitem(sys.modules, "sha3", None)
    portable = runpy.run_path(keccak.__file__)["keccak"]
    for data in map(random.Random(0).randbytes, range(300)):
        assert portable(data) == keccak.keccak(data)


def test_bls_without_pyblst(monkeypatch):
    monkeypatch.setitem(sys.modules, "pyblst", None)
    assert type(load_backend(FAST)).__name__ == "PyEccBls"
