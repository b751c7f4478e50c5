"""Checks of files that are published: secrets in them, and encodings that hide Python code from its readers."""

import codecs
import re
from contextlib import suppress
from typing import Final

from zarathustra.core.findings import Finding, Rule, decide

# The website checks the text that it shows, in which a form feed is escaped.
_CODING: Final = re.compile(r"(?:[ \t\f]|\\x0c)*#.*?coding[:=][ \t]*([-\w.]+)", re.ASCII)  # PEP 263

MAX_NAMED: Final = 5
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


def check_for_secret(name: str, content: bytes, rule: Rule = Rule.SECRET_IN_DATA) -> list[Finding]:
    """Report the secrets of a known format in a file, without quoting them. An example must not hide a real one."""
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        content = content.decode("utf-16", errors="replace").encode()
    first_places: dict[bytes, tuple[int, str]] = {}
    for kind, pattern in _SECRETS:
        for found in pattern.finditer(content):
            start = found.start()
            if not (found[0][:1].isalpha() and content[start - 1 : start].isalnum()):  # not the end of another word
                first_places.setdefault(found[0], (start, kind))
    places = [_describe_place(content, *place) for place in sorted(first_places.values())[:MAX_NAMED]]
    if not places:
        return []
    more = f" and {len(first_places) - MAX_NAMED:,} more" if len(first_places) > MAX_NAMED else ""
    them = "it" if len(places) == 1 else "them"
    message = f"The project's {name} has {', '.join(places)}{more}, and publishing makes {them} public for good."
    return [Finding(rule, message, f"Remove {them}.")]


def _describe_place(content: bytes, start: int, kind: str) -> str:
    is_text = content.find(b"\0", 0, start) < 0
    line = content.count(b"\n", 0, start) + 1
    return f"{kind} in line {line}" if is_text else kind


def validate_no_secret(name: str, content: bytes) -> None:
    """Raise Refusal if a file that is about to be published has a token or key of a known format."""
    decide(check_for_secret(name, content, Rule.SECRET_IN_CODE))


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
