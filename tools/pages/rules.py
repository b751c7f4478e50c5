"""Generates `docs/reference/rules.md`, which lists the rule of every check."""

from tools.pages.markdown import build_list, build_page, build_paragraph, quote
from zarathustra.core.findings import Level, Rule

INTRODUCTION = """\
Commands run their checks before money moves. Each finding names its rule in square brackets, and a refusal lists all
findings at once. In Python, a refusal is a `zarathustra.Refusal`, which is an `Invalid` with a list of `findings`. With
`--json`, the error has the same list. Ids are never renamed.
"""
SECTIONS = {
    Level.ERROR: ("Errors", "An error always stops the command."),
    Level.OBJECTION: (
        "Objections",
        'An objection stops the command until you pass `--accept RULE` (`accept=["RULE"]` in Python), and is then '
        "printed as a warning. `--force` (`force=True`) accepts all objections, except those by which you would lose a "
        "model or pay twice.",
    ),
    Level.WARNING: ("Warnings", "A warning stops nothing. `--accept RULE` hides it."),
}


def build_rules() -> str:
    """Build the page of rules."""
    blocks = [build_paragraph(INTRODUCTION)]
    for level, (title, meaning) in SECTIONS.items():
        if rules := sorted(rule for rule in Rule if rule.level is level):
            items = [f"{quote(rule)}: {_describe(rule)}" for rule in rules]
            blocks += [f"## {title}", build_paragraph(meaning), build_list(items)]
    return build_page("Rules", "`zarathustra/core/findings.py`", *blocks)


def _describe(rule: Rule) -> str:
    if rule.level is Level.OBJECTION and not rule.is_waived_by_force:
        return f"{rule.description} **`force` does not accept it.**"
    return rule.description
