"""What a project's folder remembers: the findings that only creation can make, and the rules that its owner accepts.

    creation-warnings.json    {"format": "warnings/3", "findings": [{"rule": "…", "level": "…", "message": "…",
                               "remedy": "…", "files": {…}}]}
    accepted.json             {"format": "accepted/1", "rules": ["weak-baseline"]}

`files` has the hashes of the files that a finding is about. Once one of them changes, it no longer applies. Neither
file is published.
"""

import hashlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache, partial
from json import loads
from pathlib import Path
from typing import Any, Final

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import RULES, Accepted, Finding, Level, Rule, Waiver, parse_accept
from zarathustra.files.user_files import write_file
from zarathustra.formats.strict_json import encode_document
from zarathustra.sdk.projects.folder import ARCHITECTURE, DATA, EVALUATOR, INITIAL, PYTHON_EVALUATOR

FILE, FORMAT = "creation-warnings.json", "warnings/3"
ACCEPTED_FILE, ACCEPTED_FORMAT = "accepted.json", "accepted/1"
SCORED_FILES: Final = (ARCHITECTURE, INITIAL, EVALUATOR, PYTHON_EVALUATOR, DATA)
# These findings end when the owner replaces the baseline's file.
BASELINE_RULES: Final = frozenset(
    {
        *(Rule.WEAK_BASELINE, Rule.PERFECT_BASELINE, Rule.MISREAD_BASELINE, Rule.USELESS_BASELINE),
        *(Rule.LOCAL_TIMES, Rule.LITTLE_TO_WIN),
    }
)
# `check` finds these again, for the terms and the machine of that day.
REPEATED_RULES: Final = frozenset({Rule.LOW_FEE, Rule.HIGH_FEES, Rule.NOISY_TEST, Rule.NOT_SANDBOXED})
DAMAGE: Final = (OSError, ValueError, TypeError, KeyError, AttributeError)


def save_findings(folder: Path, findings: Sequence[Finding], about: Sequence[str] = SCORED_FILES) -> None:
    """Save any findings in a folder whose other files are written. They apply until a file in `about` changes."""
    hash_file, records = cache(partial(_hash_file, folder)), []
    for finding in (one for one in findings if one.rule not in REPEATED_RULES):
        names = [INITIAL] if finding.rule in BASELINE_RULES else about
        records.append({**finding.to_document(), "files": {name: hash_file(name) for name in names}})
    if records:
        write_file(folder / FILE, encode_document({"format": FORMAT, "findings": records}))


def load_findings(folder: Path) -> list[Finding]:
    """Return the saved findings that still apply. A missing or damaged file has none."""
    hash_file = cache(partial(_hash_file, folder))
    with suppress(*DAMAGE):
        return [
            finding
            for finding, files in _parse_records(loads((folder / FILE).read_bytes()))
            if all(files[name] == hash_file(name) for name in SCORED_FILES if name in files)
        ]
    return []


def _parse_records(document: Mapping[str, Any]) -> Iterator[tuple[Finding, Mapping[str, str]]]:
    if document["format"] == "warnings/2":  # it names no rules, but its objections to a baseline have only that file
        for record in document["warnings"]:
            objection = Rule.WEAK_BASELINE if list(record["files"]) == [INITIAL] else Rule.SAVED_OBJECTION
            yield Finding(objection if record["objects"] else Rule.SAVED_WARNING, str(record["text"])), record["files"]
    elif document["format"] == FORMAT:
        for record in document["findings"]:
            unknown = Rule.SAVED_WARNING if record["level"] == Level.WARNING else Rule.SAVED_OBJECTION
            rule = RULES.get(record["rule"], unknown)
            yield Finding(rule, str(record["message"]), str(record["remedy"])), record["files"]


def remember_accepted(folder: Path, named: Accepted) -> Accepted:
    """Add the rules that the owner has named to those that the folder remembers, and return all of them.

    An objection to paying twice is never remembered, or every later `publish` could pay again.
    """
    saved = _load_accepted(folder)
    lasting = {rule for rule in named if rule.waiver is not Waiver.NAME_ONLY}
    if not lasting <= saved:
        document = {"format": ACCEPTED_FORMAT, "rules": sorted(saved | lasting)}
        with suppress(Invalid):  # a read-only folder can still be published
            write_file(folder / ACCEPTED_FILE, encode_document(document))
    return saved | named


def settle_accepted(folder: Path, accept: str | Iterable[str] | None, *, force: bool) -> Accepted:
    """Return the rules that are waived for one `check` or `publish`. The folder remembers `accept`, but not `force`."""
    return remember_accepted(folder, parse_accept(accept)) | parse_accept(force=force)


def _load_accepted(folder: Path) -> Accepted:
    with suppress(*DAMAGE):
        document = loads((folder / ACCEPTED_FILE).read_bytes())
        if document["format"] == ACCEPTED_FORMAT:
            rules = (RULES[name] for name in document["rules"] if name in RULES)
            return frozenset(rule for rule in rules if rule.waiver is not Waiver.NAME_ONLY)
    return frozenset()


def _hash_file(folder: Path, name: str) -> str:
    with suppress(FileNotFoundError), (folder / name).open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
    return ""
