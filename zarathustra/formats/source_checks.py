"""Checks of Python source that is published: secrets in it, and encodings that hide code from its readers."""

import codecs
import re
from contextlib import suppress
from typing import Final

# The website checks the text that it shows, in which a form feed is escaped.
_CODING: Final = re.compile(r"(?:[ \t\f]|\\x0c)*#.*?coding[:=][ \t]*([-\w.]+)", re.ASCII)  # PEP 263

_KEYWORD: Final = r"(?:pass(?:word|wd|phrase)|pwd|secret|credentials?|mnemonic|(?:api|access|private|secret)[ _-]?key)"
_ASSIGNMENT: Final = r"""["']?\]?(?:: ?str)?\s{0,9}(?:[:=,(]|\sis\s)\s{0,9}"""
_RANDOM_WORD: Final = r"(?=[\w+/-]{0,99}\d)(?=[\w+/-]{0,99}[a-z])[\w+/-]{16}"  # long, with a digit and a letter
_IN_COMMENT: Final = r"^[^#]*#.*"
_OPENING_QUOTE: Final = r"""[rb]?["']"""

_SECRET_PATTERNS: Final = {
    "password in code": rf"""{_KEYWORD}{_ASSIGNMENT}{_OPENING_QUOTE}[^"']{{4}}""",
    "password in a comment": rf"{_IN_COMMENT}{_KEYWORD}\s?(?:[:=]\s?\S{{4}}|is \S{{0,99}}\d)",
    "password in a URL": r"://[^\s/:@]{0,99}:[^\s/@{$]{1,99}@",
    # In machine learning, most keys and tokens are harmless, so the value must look random too.
    "token in code": rf"(?:key|token|auth){_ASSIGNMENT}{_OPENING_QUOTE}{_RANDOM_WORD}",
    "token in a comment": rf"{_IN_COMMENT}(?:key|token|login)[\s:=]{{1,9}}{_RANDOM_WORD}",
    "prefixed token": rf"\b(?:bearer |sk-|[sr]k_live_|glpat-|github_pat_|xox[abps]-|zsecret1_){_RANDOM_WORD}",
    # Wallets and experiment trackers have such keys. A model's pinned revision looks the same, but is public.
    "hexadecimal key": r"(?<!revision=.)\b(?:0x)?(?=\d{0,31}[a-df])[0-9a-f]{32,128}\b",
    "PEM private key": r"-----BEGIN [A-Z ]{0,20}PRIVATE KEY",
}
_CASE_SENSITIVE_PATTERNS: Final = {
    "Hugging Face or GitHub token": r"\b(?:hf|gh[opsu])_[A-Za-z0-9]{30}",
    "AWS access key": r"\b(?:AKIA|ASIA)[A-Z0-9]{16}",
    "Google API key": r"\bAIza[\w-]{35}",
    "JSON Web Token": r"\beyJ[\w-]{9,999}\.eyJ",
}
_SECRETS: Final = (
    *(re.compile(pattern, re.IGNORECASE) for pattern in _SECRET_PATTERNS.values()),
    *(re.compile(pattern) for pattern in _CASE_SENSITIVE_PATTERNS.values()),
)


def check_secrets(name: str, source: bytes) -> list[str]:
    """Return a warning with the numbers of the lines that look like keys or passwords. It never quotes them."""
    lines = enumerate((line.decode(errors="replace") for line in source.splitlines()), 1)
    numbers = [str(number) for number, line in lines if any(pattern.search(line) for pattern in _SECRETS)]
    if not numbers:
        return []
    where = f"line {numbers[0]}" if len(numbers) == 1 else f"lines {', '.join(numbers)}"
    return [f"The project's {name} may have a key or password in {where}. Publishing makes the file public for good."]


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
