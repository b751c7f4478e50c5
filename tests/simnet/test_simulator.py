"""Runs the fault simulator with 200 faults, and tests that it detects a wrong outcome."""

from dataclasses import replace
from functools import partial

from devnet.liars.performer import build_lie
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import FIRST
from tests.kit.simnet.services import build_assess, build_performer, build_validator
from tests.kit.simnet.stage import Stage
from tests.kit.simulator.campaign import describe_failure, find_shortest, run_campaign
from tests.kit.simulator.history import Result, run_history
from tests.kit.simulator.plan import Fault, Kind, Plan, draw_plan

FAULTS = 200  # the nightly run has 100,000


def test_every_invariant_holds_under_many_faults(stage: Stage) -> None:
    for result in run_campaign(partial(run_history, stage), seed=1, faults=FAULTS):
        assert not result.breaches, describe_failure(result)


def test_same_seed_gives_the_same_records_at_the_same_times(stage: Stage) -> None:
    """The plan begins with the deepest reorg, which must leave the chain that the next history starts from intact."""
    plan = draw_plan(7, 40)
    plan = replace(plan, faults=(Fault(0, Kind.REORGANISED, "", 6), *plan.faults))

    assert run_history(stage, plan).trace == run_history(stage, plan).trace


def test_simulator_detects_a_wrong_outcome_when_all_operators_err_alike(stage: Stage) -> None:
    def err(net: Simnet) -> None:
        for operator in net.operators:
            wrong = build_lie(build_assess(net, operator), FIRST)
            net.add(f"performer-{operator.number}", build_performer(operator, wrong))
            net.add(f"validator-{operator.number}", build_validator(operator, wrong))

    result = run_history(stage, draw_plan(1, 1), spoil=err)

    assert any("an honest evaluation says" in breach for breach in result.breaches), result.breaches


def test_shrinking_cuts_the_plan_right_after_the_offending_fault() -> None:
    culprit = draw_plan(1, 100).faults[36]

    def run(plan: Plan) -> Result:
        return Result(plan, ("broken",) if culprit in plan.faults else (), outcomes=(), blocks=0, trace=())

    shortest = find_shortest(run, run(draw_plan(1, 100)))

    assert shortest.plan == replace(draw_plan(1, 100), faults=draw_plan(1, 100).faults[:37])
    assert "--seed 1 --faults 37" in describe_failure(shortest)
