"""Runs scripted competitions in the fault simulator, and tests that it detects operators who break a rule."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from devnet.liars.performer import build_lie
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.services import build_assess, build_performer, build_validator
from tests.kit.simnet.stage import DAY_BLOCKS, Stage
from tests.kit.simulator.campaign import describe_failure
from tests.kit.simulator.history import Result, run_history
from tests.kit.simulator.plan import Plan, draw_plan
from tests.kit.simulator.script import Cheat, Outage, Owner, Part, Script
from zarathustra.core.outcomes import Outcome
from zarathustra.operator.input_store import InputStore

CALM, NO_UPLOADS = Outage(), Outage((Part.UPLOADS,))
UNTIL_FIRST_TASK = (CALM, CALM, CALM)  # the check, the claim period and the first turn
MODEL_IS_LATE = Script(outages=(*UNTIL_FIRST_TASK, NO_UPLOADS))
OLD_MODEL_IS_LATE = Script(outages=(CALM, CALM, NO_UPLOADS), has_check=False)
BASELINE = CHECK = FALSE = Outcome.NOT_IMPROVED
WON = Outcome.IMPROVED


def play(stage: Stage, script: Script, spoil: Callable[[Simnet], None] | None = None) -> Result:
    return run_history(stage, Plan(seed=0, liar=None, replicated=None, faults=(), script=script), spoil=spoil)


def test_true_claim_is_paid_despite_a_hostile_owner_a_false_claim_outages_and_faults(stage: Stage) -> None:
    outages = (Outage((Part.BUS, Part.UPLOADS)), Outage((Part.ENTRANTS,)), CALM, CALM, CALM, NO_UPLOADS)
    plan = replace(draw_plan(1, 40, is_competition=True), script=Script(Owner.HIDES, (Cheat.OVERSIZED,), outages))

    result = run_history(stage, plan)

    assert not result.breaches, describe_failure(result)
    assert result.outcomes == (BASELINE, CHECK, Outcome.INVALID, WON)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("script", "outcomes"),
    [
        (Script(cheats=(Cheat.SILENT, Cheat.GARBAGE)), (CHECK, Outcome.INVALID, WON)),
        (Script(Owner.DELAYS, (Cheat.WITHHELD,)), (Outcome.UNAVAILABLE, CHECK, Outcome.UNAVAILABLE, WON)),
        (Script(outages=(*UNTIL_FIRST_TASK, Outage((Part.BUS,), 2 * DAY_BLOCKS + 8))), (CHECK, WON)),
        (Script(Owner.WITHHOLDS), (Outcome.UNAVAILABLE,) * 3),
        (Script(Owner.NEVER_RELEASES), ()),
        (Script(Owner.SPOILS), (Outcome.EVALUATOR_FAILED,)),
        (Script(cheats=(Cheat.OVERSIZED, Cheat.OVERSTATED), has_check=False), (Outcome.INVALID, FALSE, WON)),
    ],
    ids=["silent", "late test set", "no Kafka for two tasks", "withheld", "unreleased", "unusable", "as in 0.3.0"],
)
def test_invariants_hold(stage: Stage, script: Script, outcomes: tuple[Outcome, ...]) -> None:
    result = play(stage, script)

    assert not result.breaches, describe_failure(result)
    assert result.outcomes == (BASELINE, *outcomes)


@pytest.mark.slow
def test_true_claim_survives_an_outage_although_one_operator_gives_up_early(stage: Stage) -> None:
    script = replace(OLD_MODEL_IS_LATE, cheats=(Cheat.WITHHELD,), outages=(CALM,) * 4 + (NO_UPLOADS,))

    result = play(stage, script, lambda net: net.impatient.add(1))

    assert not result.breaches, describe_failure(result)
    assert result.outcomes == (BASELINE, Outcome.UNAVAILABLE, WON)


@pytest.mark.slow
@pytest.mark.parametrize("script", [MODEL_IS_LATE, OLD_MODEL_IS_LATE], ids=["with a check", "as in 0.3.0"])
def test_simulator_detects_the_unpaid_claim_if_operators_give_up_early(stage: Stage, script: Script) -> None:
    result = play(stage, script, lambda net: net.impatient.update((1, 2, 3)))

    assert any("the true best claim is not paid" in breach for breach in result.breaches), result.breaches
    assert Outcome.UNAVAILABLE in result.outcomes


@pytest.mark.slow
def test_simulator_detects_the_unpaid_claim_if_validators_do_not_keep_the_test_set(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def keep_nothing(*_: object) -> None: ...

    monkeypatch.setattr(InputStore, "keep_checked_files", keep_nothing)

    result = play(stage, Script(Owner.HIDES))

    assert any("the true best claim is not paid" in breach for breach in result.breaches), result.breaches
    assert result.outcomes[2] is Outcome.EXPIRED


@pytest.mark.slow
def test_simulator_detects_the_kept_bond_if_all_operators_confirm_a_false_claim(stage: Stage) -> None:
    def collude(net: Simnet) -> None:
        for operator in net.operators:
            wrong = build_lie(build_assess(net, operator), lie_submission=2)
            net.add(f"performer-{operator.number}", build_performer(operator, wrong))
            net.add(f"validator-{operator.number}", build_validator(operator, wrong))

    result = play(stage, Script(cheats=(Cheat.OVERSTATED,)), collude)

    assert any("did not lose its bond" in breach for breach in result.breaches), result.breaches
