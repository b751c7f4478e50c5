"""Tests that nobody is slashed when operators run different releases or their machines honestly disagree."""

from dataclasses import replace
from pathlib import Path

import pytest

from tests.kit.bases import TEMPLATE, write_tiny_base
from tests.kit.scoring.artefacts import PYTHON_EVALUATOR
from tests.kit.scoring.chat_competition import build_chat_competition
from tests.kit.scoring.goal_projects import ARCHITECTURE, BASE, goal_evaluator, goal_weights
from tests.kit.scoring.holdout import TRAINING_FILE, holdout_evaluator, luck_rule_evaluator, mean_evaluator
from tests.kit.scoring.packed_projects import packed_data, packed_request, wrap_archive
from tests.kit.simnet import evaluator
from tests.kit.simnet.accounts import OWNER_KEY
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import BASELINE, BETTER_PARAMETERS, FIRST, TERMS, open_project
from tests.kit.simnet.services import build_performer, build_validator
from zarathustra.bus.records import Header
from zarathustra.core.errors import Retry
from zarathustra.core.events import OperatorSlashed, TaskRejected, TaskSubmitted
from zarathustra.core.messages import EvaluationProposed
from zarathustra.core.outcomes import Code, Outcome
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Topic
from zarathustra.formats.evaluators.holdout import BLOCKS, find_holdout
from zarathustra.formats.language_model import ARCHITECTURE_6
from zarathustra.formats.packages.contents import Manifest, write_packages
from zarathustra.formats.tokenizer_settings import TokenizerSettings
from zarathustra.formats.versions import EVALUATOR_12, EVALUATOR_13, EVALUATOR_14
from zarathustra.operator.assessment import Assessor, Evaluate
from zarathustra.scoring.language.text import TextCodec
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult


def use_evaluator(net: Simnet, position: int, evaluate: Evaluate) -> None:
    operator = net.operators[position]
    assess = Assessor(net.stores[operator.number], evaluate).assess
    net.add(f"performer-{operator.number}", build_performer(operator, assess))
    net.add(f"validator-{operator.number}", build_validator(operator, assess))


async def settle_baseline(net: Simnet, raw_evaluator: bytes, **files: bytes) -> tuple[Outcome, set[Code]]:
    """Publish without the SDK's checks, as anybody can. Return the baseline's outcome and the codes proposed for it."""
    first = await open_project(net, terms=replace(TERMS, rounds=BLOCKS))
    client, earlier = net.open_client(OWNER_KEY), net.messages(Topic.EVALUATIONS)
    await client.writer.add(TRAINING_FILE)
    await client.writer.add(BASE)
    params = (await net.fetch_project(first.project_id)).params
    params = replace(params, evaluator_cid=await client.writer.add(raw_evaluator))
    params = replace(params, **{name: await client.writer.add(file) for name, file in files.items()})
    baseline = await net.wait_for_outcome(await client.market.create_project(params), BASELINE)
    assert net.facts(OperatorSlashed) == net.facts(TaskRejected) == []
    proposals = [one for one in net.messages(Topic.EVALUATIONS) if one not in earlier]
    return baseline.outcome, {one.evaluation.code for one in proposals if isinstance(one, EvaluationProposed)}


@pytest.fixture
def hidden_is_new(monkeypatch: pytest.MonkeyPatch) -> None:
    """Treat `evaluator/2` as a format that this release adds."""
    monkeypatch.setattr("zarathustra.formats.opt_in.STANDARD_FORMATS", ("evaluator/3", "float32"))


async def evaluate_as_the_previous_release(request: EvaluateRequest) -> EvaluateResult:
    if find_holdout(request.evaluator):
        raise Retry(Reason.BAD_FORMAT, "evaluator/2 needs a newer release")
    return await evaluator.evaluate(request)


STANDARD = {
    "own loss": mean_evaluator(),
    "positions": holdout_evaluator("miou", format="evaluator/9", positions={"logits": 1, "axis": "last"}),
    "labels": holdout_evaluator("f1", format="evaluator/11", labels=[1]),
}


@pytest.mark.parametrize("name", STANDARD)
async def test_standard_format_is_certified_without_being_listed(net: Simnet, name: str) -> None:
    for operator in net.operators:
        net.add(f"performer-{operator.number}", build_performer(operator, formats=("evaluator/12",)))
    assert await settle_baseline(net, STANDARD[name]) == (Outcome.NOT_IMPROVED, {Code.VALID})


async def test_goal_is_certified_without_being_listed(net: Simnet) -> None:
    for operator in net.operators:
        net.add(f"performer-{operator.number}", build_performer(operator, formats=("evaluator/12",)))
    files = {"architecture_cid": ARCHITECTURE, "parameters_cid": goal_weights(0.5)}
    assert await settle_baseline(net, goal_evaluator(), **files) == (Outcome.NOT_IMPROVED, {Code.VALID})


async def test_packages_are_certified_without_being_listed(net: Simnet) -> None:
    for operator in net.operators:
        net.add(f"performer-{operator.number}", build_performer(operator, formats=("evaluator/11",)))
    data = packed_data({"lab.py": ""})
    await net.open_client(OWNER_KEY).writer.add(data)
    raw = packed_request(data, "loss = (model(x) - x) ** 2", EVALUATOR_12).evaluator
    files = {"architecture_cid": ARCHITECTURE, "parameters_cid": goal_weights(0.5)}
    assert (await settle_baseline(net, raw, **files))[0] == Outcome.NOT_IMPROVED


def build_text_project(source: Path) -> tuple[bytes, bytes, dict[str, bytes]]:
    """Return the evaluator, the data and the other files of an `evaluator/13` on an earlier architecture."""
    codec = TextCodec((source / "tokenizer.json").read_bytes(), TokenizerSettings([0], [1], {}, TEMPLATE))
    data = wrap_archive(write_packages({}, Manifest()), **codec.to_arrays())
    raw = packed_request(data, "loss = (model(x) - x) ** 2", EVALUATOR_13).evaluator
    raw = raw.replace(b"evaluate(model, rng)", b"evaluate(model, rng, data)")
    return raw, data, {"architecture_cid": ARCHITECTURE, "parameters_cid": goal_weights(0.5)}


LANGUAGE_PROJECTS = {EVALUATOR_13: build_text_project, ARCHITECTURE_6: build_chat_competition}


@pytest.mark.parametrize("name", LANGUAGE_PROJECTS)
@pytest.mark.parametrize("is_enabled", [False, True])
async def test_format_for_language_models_is_certified_only_once_it_is_enabled(
    net, tmp_path, monkeypatch, name, is_enabled
):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    formats = tuple(other for other in LANGUAGE_PROJECTS if (other == name) == is_enabled)
    for operator in net.operators:
        net.add(f"performer-{operator.number}", build_performer(operator, formats=formats))
    raw, data, files = LANGUAGE_PROJECTS[name](write_tiny_base(tmp_path / "tiny"))
    await net.open_client(OWNER_KEY).writer.add(data)
    expected = (Outcome.NOT_IMPROVED, {Code.VALID}) if is_enabled else (Outcome.EXPIRED, set())
    assert await settle_baseline(net, raw, **files) == expected


@pytest.mark.parametrize("is_enabled", [False, True])
async def test_rule_against_luck_is_certified_only_once_it_is_enabled(net: Simnet, is_enabled: bool) -> None:
    for operator in net.operators:
        formats = (EVALUATOR_14,) if is_enabled else (EVALUATOR_13,)
        net.add(f"performer-{operator.number}", build_performer(operator, formats=formats))
    expected = (Outcome.NOT_IMPROVED, {Code.VALID}) if is_enabled else (Outcome.EXPIRED, set())
    assert await settle_baseline(net, luck_rule_evaluator()) == expected


@pytest.mark.usefixtures("hidden_is_new")
@pytest.mark.parametrize(
    ("enabling", "result"), [(0, (Outcome.EXPIRED, set())), (1, (Outcome.NOT_IMPROVED, {Code.VALID}))]
)
async def test_new_format_is_certified_once_one_operator_enables_it(net: Simnet, enabling: int, result: object) -> None:
    for position, operator in enumerate(net.operators):
        formats = ("evaluator/2",) if position < enabling else ("evaluator/3",)
        net.add(f"performer-{operator.number}", build_performer(operator, formats=formats))
    assert await settle_baseline(net, holdout_evaluator()) == result


@pytest.mark.parametrize(("behind", "outcome"), [(1, Outcome.NOT_IMPROVED), (2, Outcome.EXPIRED)])
async def test_format_that_is_enabled_too_early_slashes_nobody(net: Simnet, behind: int, outcome: Outcome) -> None:
    for position in range(behind):
        use_evaluator(net, position, evaluate_as_the_previous_release)
    assert await settle_baseline(net, holdout_evaluator()) == (outcome, {Code.VALID})


async def test_performer_whose_platform_changes_during_its_attempt_is_not_slashed(net: Simnet) -> None:
    async def evaluate_elsewhere(request: EvaluateRequest) -> EvaluateResult:
        return replace(await evaluator.evaluate(request), engine="exact/1; a later Python")

    def list_reports() -> set[bytes]:
        proposals = [one.evaluation for one in net.messages(Topic.EVALUATIONS) if isinstance(one, EvaluationProposed)]
        return {one.report_hash for one in proposals if (one.task_id, one.attempt) == (task.task_id, 0)}

    async def has_proposed(count: int) -> bool:
        return len(list_reports()) == count

    published = await open_project(net)
    await net.services["aggregator-1"].stop()  # keeps the task open
    await published.submit(BETTER_PARAMETERS)
    task, performer = await net.wait_for_performer()
    await net.wait_until(lambda: has_proposed(1))
    names = (f"performer-{performer.number}", f"validator-{performer.number}")
    for name in names:
        await net.services[name].stop()
    use_evaluator(net, net.operators.index(performer), evaluate_elsewhere)
    net.start(*names)
    await net.wait_until(lambda: has_proposed(2))
    net.start("aggregator-1")

    assert (await net.wait_for_outcome(published.project_id, FIRST)).outcome is Outcome.IMPROVED
    assert [fact.attempt for fact in net.facts(TaskSubmitted) if fact.task_id == task.task_id] == [0]
    assert net.facts(OperatorSlashed) == net.facts(TaskRejected) == []
    letters = [letter for group in net.list_groups() for letter in net.dead_letters(group)]
    assert {letter.headers[Header.REASON] for letter in letters} == {b"already_voted"}


async def test_format_unknown_to_all_operators_ends_the_project(net: Simnet) -> None:
    found = await settle_baseline(net, holdout_evaluator(format="evaluator/nine"))
    assert found == (Outcome.EVALUATOR_FAILED, {Code.EVALUATOR_FAILED})


async def test_later_json_format_gets_no_verdict(net: Simnet) -> None:
    assert await settle_baseline(net, holdout_evaluator(format="evaluator/99")) == (Outcome.EXPIRED, set())


async def test_task_expires_if_a_python_evaluator_differs_on_every_machine(net: Simnet) -> None:
    for position in range(len(net.operators)):

        async def evaluate(request: EvaluateRequest, offset: bytes = b"[:, 0] + 0.%d" % position) -> EvaluateResult:
            return await evaluator.evaluate(replace(request, evaluator=request.evaluator.replace(b"[:, 0]", offset)))

        use_evaluator(net, position, evaluate)
    assert await settle_baseline(net, PYTHON_EVALUATOR) == (Outcome.EXPIRED, {Code.VALID})


async def test_later_python_format_gets_no_verdict_even_if_it_is_enabled(net: Simnet) -> None:
    for operator in net.operators:
        net.add(f"performer-{operator.number}", build_performer(operator, formats=("evaluator/8",)))
    later = goal_evaluator().replace(b"EVALUATOR_7", b"EVALUATOR_8")
    assert await settle_baseline(net, later) == (Outcome.EXPIRED, set())
