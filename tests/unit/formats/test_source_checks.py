"""Tests of the warnings about published source code."""

import pytest

from zarathustra.formats.source_checks import check_encoding, check_secrets

RANDOM = "q7Zr" * 9


@pytest.mark.parametrize(
    "line",
    [
        f'CONFIG = {{"inputs": 2, "tracker": "{"0123456789abcdef" * 2}"}}',
        'DB_PASSWORD: str = "swordfish"',
        "settings['API_KEY'] = 'swordfish'",
        "# password: swordfish",
        f"# my token {RANDOM}",
        f'    login(key="{RANDOM}")',
        f'login("hf_{RANDOM}")',
        f'headers = ["Bearer {RANDOM}"]',
        'connect("postgres://me:swordfish@db/runs")',
    ],
)
def test_secret_is_reported_by_its_line_and_not_quoted(line):
    assert check_secrets("model.py", f"import os\r\n{line}\r\n".encode()) == [
        "The project's model.py may have a key or password in line 2. Publishing makes the file public for good."
    ]


@pytest.mark.parametrize(
    "line",
    [
        "self.key = nn.Linear(64, 64)  # the key projection",
        'pad_token, key = "<pad>", "layers.0.self_attention.weight"',
        'password = settings["PASSWORD"]',
        "PI = 3.14159265358979323846264338327950288419",
        f'from_pretrained(name, revision="{"ab12" * 10}")',
    ],
)
def test_ordinary_code_is_no_secret(line):
    assert not check_secrets("model.py", line.encode())


@pytest.mark.parametrize("start", ["# coding: raw_unicode_escape", "#!/bin/python\r\f# coding=utf-7", "# coding: none"])
def test_other_encoding_is_flagged(start):
    assert "instead of UTF-8" in check_encoding("model.py", f"{start}\n")[0]


@pytest.mark.parametrize("source", ["", "# -*- coding: UTF8 -*-", "\n\n# positional encoding: sine"])
def test_utf_8_is_not_flagged(source):
    assert not check_encoding("model.py", source)
