import re

import pytest

from zarathustra.cli.errors import describe_error, to_document
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.findings import Finding, Level, Refusal, Rule, collect_findings, decide, parse_accept
from zarathustra.core.reasons import Reason

WEAK = Finding(Rule.WEAK_BASELINE, "The baseline is weak.", "Train it.")
SECOND = Finding(Rule.SECOND_PROJECT, "Project 3 has the same test.")


def refuse(findings, accepted=frozenset()):
    with pytest.raises(Refusal) as caught:
        decide(findings, accepted)
    return caught.value


def test_refusal_lists_every_finding_once_with_its_id():
    error = refuse([WEAK, SECOND, WEAK])

    assert [finding.rule for finding in error.findings] == ["weak-baseline", "second-project"]
    assert describe_error(error).splitlines() == [
        "zarathustra: bad_data: the checks found 2 problems.",
        "- The baseline is weak. Train it. [weak-baseline]",
        "- Project 3 has the same test. [second-project]",
        "To go on anyway, pass --accept weak-baseline,second-project "
        '(accept=["weak-baseline", "second-project"] in Python).',
    ]


def test_json_of_a_refusal_has_its_findings():
    assert to_document(refuse([WEAK]))["findings"] == [
        {"rule": "weak-baseline", "level": "objection", "message": "The baseline is weak.", "remedy": "Train it."}
    ]


def test_accepting_one_rule_waives_no_other():
    error = refuse([WEAK, SECOND], parse_accept(["weak-baseline"]))

    assert (error.findings, error.warnings, error.reason) == ((SECOND,), (WEAK,), Reason.BAD_TERMS)


def test_accepted_objection_is_returned_as_a_warning():
    assert decide([WEAK, SECOND], parse_accept("weak-baseline, second-project")) == (WEAK, SECOND)


def test_force_neither_gives_a_model_away_nor_pays_twice():
    forced = parse_accept(force=True)

    assert Rule.WEAK_BASELINE in forced
    assert not forced & {Rule.SECOND_PROJECT, Rule.UNSEALED_MODEL, Rule.MODEL_FITS_IN_SCORES, Rule.CAPPED_REWARD}
    assert {rule.level for rule in forced} == {Level.OBJECTION}


def test_finding_may_have_its_own_reason_code():
    assert refuse([Finding(Rule.WEAK_BASELINE, "Weak.", reason=Reason.BAD_SCORE)]).reason is Reason.BAD_SCORE


def test_control_codes_in_a_finding_are_escaped():
    assert "\x1b" not in str(refuse([Finding(Rule.WEAK_BASELINE, "Column \x1b[2J is weak.")]))


@pytest.mark.parametrize("name", ["weak_baseline", "WEAK-BASELINE", "weak-basline"])
def test_unknown_id_is_refused_with_the_nearest_one(name):
    with pytest.raises(Invalid, match=r"Did you mean 'weak-baseline'\?"):
        parse_accept([name])


def test_accept_is_no_flag():
    with pytest.raises(Invalid, match="a list of rule ids"):
        parse_accept(True)


def test_every_rule_has_a_plain_id_and_a_sentence():
    assert len(Rule) == len(Rule.__members__), "two rules share an id"
    for rule in Rule:
        assert re.fullmatch(r"[a-z0-9]+(-[a-z0-9]+)*", rule)
        assert re.fullmatch(r"[A-Z`].*\.", rule.description)


def test_error_cannot_be_accepted():
    error = refuse([WEAK, Finding(Rule.PRICE_NEEDED, "It needs a price.")], set(Rule))

    assert [finding.rule for finding in error.findings] == ["price-needed"]
    assert "--accept" not in error.message
    with pytest.raises(Invalid, match="cannot be accepted"):
        parse_accept(["price-needed"])


def test_warning_stops_nothing_and_is_hidden_by_its_name_but_not_by_force():
    warning = Finding(Rule.NO_GUARANTEE, "Nothing is guaranteed.")

    assert decide([warning]) == decide([warning], parse_accept(force=True)) == (warning,)
    assert decide([warning], parse_accept(["no-guarantee"])) == ()


def test_outage_alone_asks_for_a_retry():
    outage = Finding(Rule.UNCHECKED_LABELS, "The rows are unavailable.", is_temporary=True)

    with pytest.raises(Retry, match="--accept unchecked-labels"):
        decide([outage])
    assert refuse([outage, WEAK]).findings == (outage, WEAK)


def test_failure_after_a_finding_names_it():
    with pytest.raises(Invalid) as caught, collect_findings() as findings:  # noqa: PT012
        findings.append(WEAK)
        raise Invalid(Reason.BAD_SHAPE, "the copy differs")

    assert caught.value.__notes__ == [WEAK.describe()]


def test_error_that_ends_the_checks_is_refused_together_with_the_earlier_findings():
    accepted = Finding(Rule.LEAKED_TARGET, "A column leaks.")
    with pytest.raises(Refusal) as caught, collect_findings({accepted.rule}) as findings:  # noqa: PT012
        findings += [WEAK, accepted]
        raise Refusal.of(Rule.UNPORTABLE_TEST, "the rounds differ", seed="ab")

    assert [finding.rule for finding in caught.value.findings] == ["unportable-test", "weak-baseline"]
    assert (caught.value.warnings, caught.value.details) == ((accepted,), {"seed": "ab"})
    assert "(seed=ab)" in str(caught.value)


def test_refusal_does_not_repeat_its_findings_as_notes():
    with pytest.raises(Refusal) as caught, collect_findings() as findings:  # noqa: PT012
        findings.append(WEAK)
        decide(findings)

    assert (caught.value.findings, hasattr(caught.value, "__notes__")) == ((WEAK,), False)


def test_deferred_objection_causes_no_refusal_but_is_listed_in_one():
    other = Finding(Rule.LEAKED_TARGET, "A column leaks.")

    assert decide([WEAK], deferred={WEAK.rule}) == (WEAK,)
    with pytest.raises(Refusal) as caught:
        decide([WEAK, other], deferred={WEAK.rule})
    assert caught.value.findings == (WEAK, other)
