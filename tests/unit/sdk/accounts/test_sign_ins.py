"""Tests of named join links, and of who stays signed in when one is opened."""

from urllib.parse import quote

import pytest

from zarathustra.sdk.accounts.sign_ins import begin_sign_in, finish_sign_in, load_sign_ins
from zarathustra.signing.join_codes import JoinCode, parse_join_code, parse_join_link, parse_link_name
from zarathustra.signing.keys import EcdsaSecretKey

SITE = "https://ml.example.org"


def build_code(project: int, key: int) -> JoinCode:
    return JoinCode(project, EcdsaSecretKey.from_int(key), bytes(65))


@pytest.mark.parametrize("name", ["", "Ada Okafor", "Zoë O'Neil-Li, Jr.", "李 #1 & 50%25"])
def test_link_survives_mail_programs(name):
    link = (code := build_code(3, 1)).to_link(SITE, name)
    page, fragment = link.split("#")
    changed = [f"<{link}>.", f"({link}),", f"{link[:70]}\n{link[70:]}", link.replace("&", "&amp;")]
    for text in link, *changed, f"{page}%23{fragment}", f"{page}%23{quote(fragment)}", f"{page}?from=mail#{fragment}":
        assert (parse_join_link(text), parse_link_name(text)) == ((SITE, code), name)


@pytest.mark.parametrize("name", ["", "Ada Okafor", "李 #1 & 50%25"])
def test_end_of_a_link_is_a_join_code(name):
    fragment = (code := build_code(3, 1)).to_link(SITE, name).partition("#")[2]
    for text in fragment, quote(fragment), fragment.replace("&", "&amp;"):
        assert parse_join_code(text) == code


def test_name_cannot_control_the_terminal():
    assert parse_link_name(build_code(3, 1).to_link(SITE, "Ada\x1b[2J\nBen")) == "Ada[2J Ben"


@pytest.mark.parametrize(
    ("opened", "signed_in"),
    [
        ([(1, "Ada"), (2, "Ada")], [True, True]),
        ([(1, "Ada"), (2, "Ben"), (3, "Ada")], [False, False, True]),
        ([(1, ""), (2, "")], [False, True]),
        ([(1, "Ada"), (2, "Ada"), (2, "Ada")], [False, False, True]),  # two classmates with one name
    ],
)
def test_only_links_of_the_same_student_stay_signed_in(tmp_path, monkeypatch, opened, signed_in):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    for key, (project, name) in enumerate(opened, 1):
        finish_sign_in(1, *begin_sign_in(build_code(project, key).to_link(SITE, name))[1:])
    assert [link.is_signed_in for link in load_sign_ins().links] == signed_in
