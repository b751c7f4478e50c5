"""Rewords advice on commands and options for a caller of the Python API.

The SDK writes each message once, in the command line's terms. The Python API passes its errors, warnings and results
through `to_python`, so that `--drop` becomes `drop=`, and `zarathustra account withdraw` becomes `account.withdraw()`.
"""

import re
from collections.abc import Mapping
from typing import Final

CALLS: Final[Mapping[str, str]] = {
    "account set-name": "account.set_name",
    "account withdraw": "account.withdraw",
    "project close": "project.close",
    "project grades": "project.fetch_grades",
    "project init": "create_competition",
    "project leaderboard": "project.fetch_leaderboards",
    "project pay-relayers": "project.pay_relayers",
    "project pull": "project.pull_to",
    "project release-test-set": "project.release_test_set",
    "project withdraw": "project.reclaim_escrow",
    "submission choose": "project.choose",
    "submission deliver": "project.deliver",
    "submission dry-run": "project.dry_run",
    "submission list": "project.list_entries",
    "submission refund": "project.refund",
    "submission submit": "project.submit",
}
# In a continuous project, only the command resumes all of an account's submissions.
COMPETITION_CALLS: Final[Mapping[str, str]] = {**CALLS, "submission resume": "project.resume"}

# The options whose keyword argument has the same name, with underscores.
SAME_OPTIONS: Final = (
    "after baseline champion data deadline decimal drop entrants entries folder full-gain group guaranteed holdout "
    "image-size join key late leave-with-relayer licence max-relayer-price metric model module pay-to positive-class "
    "prize solution target tasks test test-set to token tokenizer weight"
)
KEYWORDS: Final[Mapping[str, str]] = {
    **{option: option.replace("-", "_") for option in SAME_OPTIONS.split()},
    "baseline-file": "model",
    "id": "id_column",
    "link": "links",
    "time": "time_column",
}
SWITCHES: Final[Mapping[str, str]] = {
    "add-bond": "add_bond=True",
    "all-rows": "all_rows=True",
    "classes": "classes=True",
    "fixed-architecture": "fixed_architecture=True",
    "free": "free=True",
    "hide-scores": "private=True",
    "invited": "invited=True",
    "pay": "free=False",
    "predictions": "predictions=True",
    "top-up": "top_up=True",
    "wait": "wait=True",
    "wait 0": "seconds=0",
}

_NUMBER: Final = r"\d+(?:\.\d+)?(?![\w%])"
_PLACEHOLDER: Final = r"[A-Z]+\b(?: SHA256)?"
_QUOTED: Final = r"'[^']*'"
_ADDRESS: Final = r"0x[0-9a-fA-F]{40}"
_DECIMAL_MARK: Final = r"(?<=decimal )[.,]"
_METRIC: Final = r"(?<=metric )(?!(?:must|and|or|is)\b)[a-z][\w@-]*"
_SYMBOL: Final = r"(?<=token )[\w.]*\w"
_VALUE: Final = f"{_ADDRESS}|{_SYMBOL}|{_NUMBER}|{_PLACEHOLDER}|{_QUOTED}|{_DECIMAL_MARK}|{_METRIC}"
# An option in brackets follows its Python name already, as in "`goal` (--goal)".
_OPTION: Final = re.compile(rf"(?<![\w/'\"=-])(?<!` \()--(?P<name>wait 0\b|[a-z][a-z-]+)(?: (?P<value>{_VALUE}))?")
_COMMAND: Final = r"(?:zarathustra )?(?P<command>(?:account|project|submission|config|network) [a-z-]+)"
_CODE: Final = re.compile(rf"`(?:{_COMMAND}(?P<arguments>[^`]*)|(?P<options>(?:[a-z]+ )?--[^`]*))`")
_SENTENCE_END: Final = re.compile(r"(?<=[.!?] )(?=[A-Z`])")


class _NoEquivalentError(Exception):
    """A sentence names a command or an option that only the command line has."""


def to_python(text: str, *, in_competition: bool = False) -> str:
    """Return a message with the Python API's calls and arguments in place of commands and options.

    A sentence stays as it is if it already says what to do in Python, or if only the command line can do that.
    """
    calls = COMPETITION_CALLS if in_competition else CALLS
    return "".join(_reword_sentence(sentence, calls) for sentence in _SENTENCE_END.split(text))


def _reword_sentence(sentence: str, calls: Mapping[str, str]) -> str:
    if " in Python" in sentence or "`project." in sentence:
        return sentence
    try:
        with_calls = _CODE.sub(lambda code: _write_code(code, calls), sentence)
        return _OPTION.sub(_write_lone_option, with_calls)
    except _NoEquivalentError:
        return sentence


def _write_code(code: re.Match[str], calls: Mapping[str, str]) -> str:
    """Reword a code span that holds a command, or only options."""
    options = _OPTION.finditer(code["options"] or code["arguments"])
    arguments = [_write_argument(option["name"], option["value"]) for option in options]
    if code["options"]:
        return f"`{', '.join(arguments)}`"
    if code["command"] not in calls:
        raise _NoEquivalentError
    if code["command"] == "project init" and "--after" in code["arguments"]:  # every kind of creation has it
        return f"`{', '.join(arguments)}`"
    call, words = calls[code["command"]], code["arguments"].split("--")[0].split()
    if words and words[0].isdecimal():  # it may be another project than the caller's
        call = call.replace("project.", f"account.project({words[0]}).")
    files = ["…" for word in words if word in ("FILE", "FOLDER", "NAME", "URL")]
    return f"`{call}({', '.join(files + arguments)})`"


def _write_lone_option(option: re.Match[str]) -> str:
    name, value = option["name"], option["value"]
    if name in SWITCHES and value:  # the next word of the sentence
        return f"`{SWITCHES[name]}` {value}"
    if name in KEYWORDS and not value:
        return f"`{KEYWORDS[name]}`"
    return f"`{_write_argument(name, value)}`"


def _write_argument(name: str, value: str | None) -> str:
    if name in SWITCHES:
        return SWITCHES[name]
    if name not in KEYWORDS:
        raise _NoEquivalentError
    if value is None or (name != "token" and re.fullmatch(_PLACEHOLDER, value)):
        return f"{KEYWORDS[name]}=…"
    if re.fullmatch(_NUMBER, value):
        return f"{KEYWORDS[name]}={value}"
    text = value.strip("'")
    return f'{KEYWORDS[name]}="{text}"'
