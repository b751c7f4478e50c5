"""Tests of the signed messages and their JSON."""

import json
import re

import pytest
from eth_account.messages import encode_typed_data

from zarathustra.chain.port import Deployment
from zarathustra.core.digests import CLAIM_TYPE, WITHDRAWAL_TYPE
from zarathustra.core.errors import Invalid
from zarathustra.core.keccak import keccak
from zarathustra.relaying import messages
from zarathustra.relaying.codec import decode, encode
from zarathustra.relaying.messages import Digests, ScoreRequest, validate_code_url, validate_name
from zarathustra.relaying.responses import AccountStatus, Entry, EntryState

MARKET, HOLDOUT, RELAYER, ACCOUNT, TOKEN, PAYEE = (bytes([number]) * 20 for number in range(1, 7))
HASH = b"\xab" * 32
DIGESTS = Digests(Deployment(5, *[bytes(20)] * 4, MARKET, 0, holdout=HOLDOUT), RELAYER)
REQUEST = json.loads(encode(ScoreRequest(ACCOUNT, HASH, -5, bytes(65))))


@pytest.mark.parametrize(
    ("digest", "struct", "contract", "values"),
    [
        (DIGESTS.registration(7, HASH), messages.REGISTRATION_TYPE, RELAYER, (7, HASH)),
        (DIGESTS.predictions(7, HASH), messages.PREDICTIONS_TYPE, RELAYER, (7, HASH)),
        (DIGESTS.score(7, HASH, -5), messages.SCORE_TYPE, RELAYER, (7, HASH, -5)),
        (DIGESTS.code(7, "ipfs://x", 9), messages.CODE_TYPE, RELAYER, (7, "ipfs://x", 9)),
        (DIGESTS.name("Zoë", 9), messages.NAME_TYPE, RELAYER, ("Zoë", 9)),
        (DIGESTS.subscription("a@b.org", 9), messages.SUBSCRIPTION_TYPE, RELAYER, ("a@b.org", 9)),
        (DIGESTS.claim(7, HASH, 3), CLAIM_TYPE, HOLDOUT, (HASH, 3, RELAYER)),
        (DIGESTS.withdrawal(7, ACCOUNT, TOKEN, PAYEE, 1, 9), WITHDRAWAL_TYPE, MARKET, (ACCOUNT, TOKEN, PAYEE, 1, 9)),
    ],
    ids=lambda value: value.partition("(")[0] if isinstance(value, str) else "",
)
def test_digest_is_what_a_wallet_signs(digest, struct, contract, values):
    fields = [{"type": kind, "name": name} for kind, name in re.findall(r"(\w+) (\w+)", struct)]
    domain = {"name": "Zarathustra", "version": "1", "chainId": 5, "verifyingContract": contract}
    message = {field["name"]: value for field, value in zip(fields, values, strict=True)}
    signable = encode_typed_data(domain, {struct.partition("(")[0]: fields}, message)
    assert digest == keccak(b"\x19" + signable.version + signable.header + signable.body)


def test_nested_response_survives_json_with_unknown_keys():
    status = AccountStatus((Entry(HASH, EntryState.SCORED, score=-5), Entry(HASH, EntryState.HELD)), TOKEN, 0)
    assert decode(AccountStatus, json.dumps(json.loads(encode(status)) | {"later": 1})) == status


@pytest.mark.parametrize(
    ("changes", "text"),
    [
        ({"account": "0x12"}, "account is not 0x and 40 hex digits"),
        ({"commitment": "0x" + "zz" * 32}, "commitment is not 0x and 64 hex digits"),
        ({"score": 1.0}, "score is not an integer"),
        ({"score": True}, "score is not an integer"),
        ({"signature": None}, "signature is not"),
    ],
)
def test_malformed_field_is_named(changes, text):
    with pytest.raises(Invalid, match=text):
        decode(ScoreRequest, json.dumps(REQUEST | changes))


def test_missing_field_is_named():
    with pytest.raises(Invalid, match="account is missing"):
        decode(ScoreRequest, "{}")


@pytest.mark.parametrize("name", ["", "Ada L.", "山田太郎", "हिन्दी", "team_42", "O'Neil", "D’Arcy"])
def test_names_of_any_script_are_accepted(name):
    validate_name(name)


@pytest.mark.parametrize("name", ["0xdead", "\uff10Xdead", "a\u202eb", "a\nb", " a", "<b>", "=1+1", "-", "a" * 33])
def test_misleading_name_is_rejected(name):
    with pytest.raises(Invalid, match="a name"):
        validate_name(name)


@pytest.mark.parametrize("url", ["javascript:alert(1)", "http://example.org", "https://a b", "https://" + "a" * 300])
def test_unsafe_link_to_code_is_rejected(url):
    with pytest.raises(Invalid):
        validate_code_url(url)
