"""Checks of files that are published: secrets in them, and encodings that hide Python code from its readers."""

import codecs
import re
from contextlib import suppress
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

# The website checks the text that it shows, in which a form feed is escaped.
_CODING: Final = re.compile(r"(?:[ \t\f]|\\x0c)*#.*?coding[:=][ \t]*([-\w.]+)", re.ASCII)  # PEP 263

# Only formats that leave no doubt. Each starts with a literal, which keeps the search of a large file fast.
_SECRETS: Final = tuple(
    (name, re.compile(pattern))
    for name, pattern in (
        ("a Hugging Face token", rb"hf_[A-Za-z0-9]{30,}(?![\w(])"),
        ("a GitHub token", rb"gh[oprsu]_[A-Za-z0-9]{30}"),
        ("a GitHub token", rb"github_pat_\w{50}"),
        ("a GitLab token", rb"glpat-[\w-]{20}"),
        ("an AWS access key", rb"AKIA[A-Z0-9]{16}\b"),
        ("an AWS access key", rb"ASIA[A-Z0-9]{16}\b"),
        ("a Google API key", rb"AIza[\w-]{35}(?![\w-])"),
        ("an OpenAI or Anthropic key", rb"sk-(?:(?:proj|svcacct|ant)-[\w-]{40}|[A-Za-z0-9]{48}\b)"),
        ("a Stripe key", rb"sk_live_[A-Za-z0-9]{24}"),
        ("a Slack token", rb"xox[abps]-[0-9]{8,}-[\w-]{16}"),
        ("a private key", rb"-----BEGIN [A-Z ]{0,20}PRIVATE KEY(?: BLOCK)?-----"),
        ("an account secret", rb"zsecret1_[0-9a-z]{32}"),
        ("a join link", rb"#join-[0-9]+-[a-z2-7]{52}"),
    )
)


def describe_secret(name: str, content: bytes) -> str:
    """Describe a secret in a file without quoting it, or return "" if none is recognized."""
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        content = content.decode("utf-16", errors="replace").encode()
    for kind, pattern in _SECRETS:
        for found in pattern.finditer(content):
            start = found.start()
            if not (found[0][:1].isalpha() and content[start - 1 : start].isalnum()):  # not the end of another word
                is_text = content.find(b"\0", 0, start) < 0
                line = content.count(b"\n", 0, start) + 1
                where = f" in line {line}" if is_text else ""
                return f"The project's {name} has {kind}{where}, and publishing makes it public for good. Remove it."
    return ""


def validate_no_secret(name: str, content: bytes) -> None:
    """Raise Invalid(BAD_DATA) if a file that is about to be published has a token or key of a known format."""
    if finding := describe_secret(name, content):
        raise Invalid(Reason.BAD_DATA, finding.removesuffix("."))


def check_encoding(name: str, source: str) -> list[str]:
    """Return a warning if Python would not read the file as UTF-8. An apparent comment could then be code."""
    first_lines = re.split(r"\r\n?|\n", source.removeprefix("\ufeff"), maxsplit=2)[:2]
    declared = next((found[1] for found in map(_CODING.match, first_lines) if found), "utf-8")
    with suppress(LookupError):
        if codecs.lookup(declared).name in ("utf-8", "utf-8-sig"):
            return []
    return [
        f"{name} declares the encoding {declared[:40]} instead of UTF-8, so text that looks like a comment or a string "
        "may be code. Do not import or run it."
    ]
