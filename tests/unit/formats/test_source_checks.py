"""Tests of the checks of published files."""

import pytest

from zarathustra.formats.source_checks import check_encoding, check_for_secret

RANDOM = "q7Zr" * 9


@pytest.mark.parametrize(
    "secret",
    [
        f"hf_{RANDOM[:34]}",
        f"ghp_{RANDOM}",
        f"github_pat_{RANDOM}{RANDOM}",
        f"glpat-{RANDOM[:20]}",
        f"AKIA{RANDOM[:16].upper()}",
        f"AIza{RANDOM[:35]}",
        f"sk-proj-{RANDOM}{RANDOM}",
        f"sk_live_{RANDOM}",
        f"xoxb-1234567890-{RANDOM}",
        "-----BEGIN OPENSSH " + "PRIVATE KEY-----",
        f"zsecret1_{'0a' * 36}",
        f"https://example.org/#join-2-{'a2' * 26}",
    ],
)
@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_secret_is_reported_by_its_line_and_not_quoted(secret, encoding):
    (found,) = check_for_secret("model.py", f'import os\r\nlogin("{secret}")\r\n'.encode(encoding))
    finding = str(found)
    assert finding.startswith("The project's model.py has a")
    assert " in line 2, " in finding
    assert secret not in finding


@pytest.mark.parametrize(
    "line",
    [
        f'CHECKSUM = "{"0123456789abcdef" * 4}"',
        'task = {"secret": "the hidden word", "password": "swordfish"}',
        f'PROTEIN = "MKV{"AKIA" * 9}"',
        "model = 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(name)",
        f'name = "task-{RANDOM}{RANDOM[:12]}"',
        "self.key = nn.Linear(64, 64)  # the key projection",
        'pad_token, key = "<pad>", "layers.0.self_attention.weight"',
        'password = settings["PASSWORD"]',
        "PI = 3.14159265358979323846264338327950288419",
        f'from_pretrained(name, revision="{"ab12" * 10}")',
    ],
)
def test_ordinary_code_is_no_secret(line):
    assert not check_for_secret("model.py", line.encode())


@pytest.mark.parametrize("start", ["# coding: raw_unicode_escape", "#!/bin/python\r\f# coding=utf-7", "# coding: none"])
def test_other_encoding_is_flagged(start):
    assert "instead of UTF-8" in check_encoding("model.py", f"{start}\n")[0]


@pytest.mark.parametrize("source", ["", "# -*- coding: UTF8 -*-", "\n\n# positional encoding: sine"])
def test_utf_8_is_not_flagged(source):
    assert not check_encoding("model.py", source)


def test_example_token_does_not_hide_a_real_one():
    example, real = "ghp_" + "x" * 36, "hf_" + "y" * 34
    (finding,) = check_for_secret("notes.txt", f"{example}\n{example}\n{real}".encode())
    assert "a GitHub token in line 1, a Hugging Face token in line 3, and publishing" in finding.message
