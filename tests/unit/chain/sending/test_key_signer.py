"""Tests that transactions are signed as eth_account signs them, but never in pure Python."""

import random

import pytest
from eth_account import Account
from eth_keys.backends import NativeECCBackend

from zarathustra.chain.sending.key_signer import KeySigner

TRANSACTION = {"chainId": 1, "nonce": 3, "gas": 21_000, "maxFeePerGas": 9, "maxPriorityFeePerGas": 1, "to": bytes(20)}


@pytest.mark.parametrize("seed", range(4))
def test_transaction_is_signed_without_variable_time_arithmetic(monkeypatch, seed):
    secret = random.Random(seed).randbytes(32)
    account = Account.from_key(secret)
    expected = account.sign_transaction(TRANSACTION)
    monkeypatch.delattr(NativeECCBackend, "ecdsa_sign")
    monkeypatch.delattr(NativeECCBackend, "private_key_to_public_key")

    signer = KeySigner(secret)

    assert signer.address == account.address
    assert signer.sign_transaction(TRANSACTION) == expected
