"""Tests the text form of join codes, and what an admission proves."""

import textwrap

import pytest

from tests.kit.signing.join_codes import create_join_code
from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.join_codes import parse_join_code, sign_admission, validate_admission
from zarathustra.signing.keys import EcdsaSecretKey

DOMAIN, HOST, ACCOUNT = Domain(1, b"\x01" * 20), EcdsaSecretKey.from_int(1), b"\x02" * 20
CODE = create_join_code(DOMAIN, 7, HOST, EcdsaSecretKey(bytes(range(32))))
TEXT = CODE.encode()


def test_code_survives_line_breaks_and_upper_case() -> None:
    assert parse_join_code(textwrap.fill(TEXT.upper(), 72) + "\r\n").encode() == TEXT


def test_every_typo_and_truncation_is_rejected_without_showing_the_code() -> None:
    for position, character in enumerate(TEXT):
        typo = TEXT[:position] + ("3" if character == "2" else "2") + TEXT[position + 1 :]
        for text in (typo, TEXT[:position]):
            with pytest.raises(Invalid, match="join code") as caught:
                parse_join_code(text)
            assert TEXT[7:20] not in str(caught.value)


@pytest.mark.parametrize(
    "change, message",
    [
        ({"domain": Domain(2, DOMAIN.verifying_contract)}, "not issued"),
        ({"project_id": 8}, "not issued"),
        ({"owner": ACCOUNT}, "not issued"),
        ({"account": b"\x03" * 20}, "another account"),
    ],
)
def test_admission_holds_for_one_network_competition_host_and_account(change: dict[str, object], message: str) -> None:
    admission = sign_admission(DOMAIN, CODE, ACCOUNT)
    right = {"domain": DOMAIN, "project_id": 7, "owner": compute_address(HOST), "account": ACCOUNT}
    validate_admission(**right, admission=admission)
    with pytest.raises(Invalid, match=message):
        validate_admission(**right | change, admission=admission)
