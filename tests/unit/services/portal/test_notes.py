"""Tests of the links in winners' notes."""

import re
from html import unescape

import pytest

from services.portal.pages.notes import render_note

CODE = "https://example.org/ada/muon"


@pytest.mark.parametrize(
    ("text", "links"),
    [
        (f"Muon.\nCode: {CODE}.", [CODE]),
        (f"({CODE}), [code]({CODE}) and <{CODE}>", [CODE] * 3),
        ("http://example.org:8080/a_(b)?c=1&d=2#e!", ["http://example.org:8080/a_(b)?c=1&d=2#e"]),
        (f'{CODE}"onclick="alert(1) <script>', [CODE]),
        ("javascript:alert(1) data:text/html,x ftp://example.org //example.org www.example.org https://", []),
        ("https://example.org@example.net https://example.org\\.example.net https://%65xample.org", []),
        ("https://ex\u0430mple.org https://example.org/\u202egnp.exe", []),
    ],
)
def test_only_plain_web_addresses_become_links_and_the_text_is_unchanged(text, links):
    html = str(render_note(text))
    link = re.compile(r'<a href="([^"<>]*)" dir="ltr" rel="nofollow noopener noreferrer ugc">\1</a>')
    assert list(map(unescape, link.findall(html))) == links
    without_links = link.sub(r"\1", html)
    assert "<" not in without_links
    assert unescape(without_links) == text


def test_excerpt_never_has_part_of_an_address():
    text = f"Code: {CODE} and more"
    assert render_note(text, 4) == "Code…"
    assert render_note(text, 20) == "Code: …"
    assert render_note(text, len(f"Code: {CODE}")).endswith(f">{CODE}</a>…")
    assert render_note(text, len(text)) == render_note(text)
