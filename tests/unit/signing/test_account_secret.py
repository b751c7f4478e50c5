"""Tests the account secret's text and the salts derived from it. Browsers and saved backups depend on these values."""

import pytest

from zarathustra.core.errors import Invalid
from zarathustra.signing.account_secret import derive_salt, format_secret, parse_secret
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid

KEY = EcdsaSecretKey(bytes(range(1, 33)))
SECRET = "zsecret1_0102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f20ae216c2e"


def test_secret_and_salt_have_their_published_values():
    assert format_secret(KEY) == SECRET
    salt = derive_salt(KEY, 31337, b"\x11" * 20, 7, compute_cid(b"model"))
    assert salt.hex() == "bdd70ff589fb0683191233522c2d1a319d6f473257268daf66f82e19c767ecf3"


@pytest.mark.parametrize("text", [SECRET.upper(), f'secret="{SECRET}"', f"# Mine\r\n{SECRET}\r\n{SECRET}"])
def test_secret_is_found_in_pasted_text(text):
    assert parse_secret(text) == KEY


def test_every_mistyped_character_is_rejected_without_quoting_the_secret():
    typos = {SECRET[:at] + new + SECRET[at + 1 :] for at in range(len(SECRET)) for new in ("", "0", "o", "11")}
    for text in typos - {SECRET} | {f"{SECRET} {format_secret(EcdsaSecretKey.from_int(1))}"}:
        with pytest.raises(Invalid, match="secret") as caught:
            parse_secret(text)
        assert text[20:30] not in str(caught.value)
