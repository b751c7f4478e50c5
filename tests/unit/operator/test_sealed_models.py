"""Tests that all operators reach the same verdict on a sealed model, and publish nothing but its scores."""

import json
from collections.abc import Callable
from dataclasses import replace

import pytest

from tests.kit.chain.fake import open_task
from tests.kit.scoring.artefacts import SQUARE
from tests.kit.scoring.fake_models import Artefacts, ModelEvaluator, make_model
from tests.kit.sealed_tasks import SealedChain, get_own_key
from tests.kit.signing.operators import OperatorKeys, make_keys, seal_operators
from zarathustra.core.errors import Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.sealing import RECIPIENT_BLOCKS
from zarathustra.core.task import Task
from zarathustra.core.types import Address, ProjectId, Seed, SetVersion, SubmissionIndex
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.parameters import compute_max_parameters_bytes
from zarathustra.formats.sealed_model import read_header, seal_model
from zarathustra.operator.assessment import Assessment, Assessor
from zarathustra.operator.sealed_models import SealedModels
from zarathustra.wire.evaluator import EvaluateRequest, EvaluateResult

SEED = Seed(b"\x05" * 32)
OPERATORS, NEWCOMER = tuple(make_keys(number) for number in range(3)), make_keys(3)
CHAMPION, CHALLENGER = SubmissionIndex(1), SubmissionIndex(2)
MODEL = Artefacts().challenger
MAX_BYTES = compute_max_parameters_bytes(parse_architecture(SQUARE))


class Scene:
    """A task of submission 2, which each test seals in its own way."""

    task: Task

    def __init__(self) -> None:
        self.chain, self.evaluator = SealedChain(*OPERATORS), ModelEvaluator()

    async def offer(self, model: bytes = MODEL, spoil: Callable[[bytes, bytes], bytes] | None = None) -> None:
        key, file = self.chain.offer(self.task.project_id, CHALLENGER, model)
        self.task = await self.chain.set_challenger(self.task, spoil(key, file) if spoil else file)

    async def crown(self) -> bytes:
        """Make a sealed model the champion, and return its key."""
        key, file = self.chain.offer(self.task.project_id, CHAMPION, Artefacts().champion)
        self.task = await self.chain.set_champion(self.task, CHAMPION, file)
        return key

    def replace_operators(self) -> None:
        self.chain.mine()
        self.chain.seal(replace(seal_operators(*OPERATORS[1:]), version=SetVersion(self.task.set_version + 1)))

    async def assess(self, keys: OperatorKeys = OPERATORS[0]) -> Assessment:
        sealed = SealedModels(self.chain.files, self.chain, get_own_key(keys))
        assessor = Assessor(self.chain.files, self.evaluator.evaluate, sealed=sealed)
        return await assessor.assess(self.task, SEED, gives_up_on_challenger=False)


@pytest.fixture
async def scene() -> Scene:
    scene = Scene()
    scene.task = await open_task(scene.chain, scene.chain.files, number=CHALLENGER)
    return scene


async def test_sealed_model_scores_as_the_plain_one_in_a_report_without_rounds(scene: Scene) -> None:
    plain = await scene.assess()
    await scene.offer()
    for keys in OPERATORS:
        sealed = await scene.assess(keys)
        assert sealed.scores == plain.scores
        assert json.loads(sealed.report)["format"] == "report/3"
        assert b"Rounds" not in sealed.report
    assert {request.challenger for request in scene.evaluator.requests} == {MODEL}
    assert repr(MODEL) not in repr(scene.evaluator.requests)


@pytest.mark.parametrize("is_champion", [False, True])
async def test_evaluator_cannot_write_a_sealed_model_into_its_error(scene: Scene, is_champion: bool) -> None:
    async def leak(request: EvaluateRequest) -> EvaluateResult:
        rounds = (*request.champion, *request.challenger)
        return EvaluateResult(
            Code.INVALID, Reason.CRASH, rounds, (), detail=repr(request.champion + request.challenger)
        )

    await (scene.crown() if is_champion else scene.offer())
    scene.evaluator.evaluate = leak
    report = json.loads((await scene.assess()).report)
    assert report["reason"] == "crash"
    assert report.keys().isdisjoint({"detail", "championRounds", "challengerRounds"})


def reseal(**changes: object) -> Callable[[bytes, bytes], bytes]:
    """Return a function that seals the model correctly, but for another seller."""

    def seal(key: bytes, file: bytes) -> bytes:
        header = read_header(file)
        return seal_model(MODEL, key, replace(header.seller, **changes), header.recipients)

    return seal


def seal_for_two(key: bytes, file: bytes) -> bytes:
    header = read_header(file)
    return seal_model(MODEL, key, header.seller, replace(header.recipients, keys=header.recipients.keys[:2]))


def seal_with_another_key(_key: bytes, file: bytes) -> bytes:
    header = read_header(file)
    return seal_model(MODEL, bytes(range(32)), header.seller, header.recipients)


def flip(file: bytes, position: int) -> bytes:
    return file[:position] + bytes([file[position] ^ 1]) + file[position + 1 :]


VISIBLE_FAULTS = {
    "another contributor's": reseal(contributor=Address(b"\x0d" * 20)),
    "another project's": reseal(project_id=ProjectId(99)),
    "another market's": reseal(market=Address(b"\x0e" * 20)),
    "chosen recipients": seal_for_two,
    "another key": seal_with_another_key,
    "plain": lambda _key, _file: MODEL,
    "empty": lambda _key, _file: b"",
    "no body": lambda _key, file: file[: read_header(file).size],
}
HIDDEN_FAULTS = {
    "the last operator's copy": lambda _key, file: flip(file, read_header(file).size - 1),
    "the body": lambda _key, file: flip(file, len(file) - 1),
    "appended bytes": lambda _key, file: file + b"\0",
}


@pytest.mark.parametrize("fault", [*VISIBLE_FAULTS, *HIDDEN_FAULTS])
async def test_all_operators_write_the_same_report_on_a_bad_file(scene: Scene, fault: str) -> None:
    await scene.offer(spoil=(VISIBLE_FAULTS | HIDDEN_FAULTS)[fault])
    voters = (*OPERATORS, NEWCOMER) if fault in VISIBLE_FAULTS else OPERATORS
    assessments = [await scene.assess(keys) for keys in voters]
    assert {(one.scores.code, one.reason) for one in assessments} == {(Code.INVALID, Reason.BAD_SEAL)}
    assert len({one.report for one in assessments}) == 1
    assert scene.evaluator.requests == []


async def test_sealed_file_without_an_offer_is_not_opened(scene: Scene) -> None:
    await scene.offer()
    scene.chain.offers.clear()
    assert (await scene.assess()).scores.code is Code.INVALID
    assert MODEL not in {request.challenger for request in scene.evaluator.requests}


@pytest.mark.parametrize(("age", "code"), [(RECIPIENT_BLOCKS - 1, Code.VALID), (RECIPIENT_BLOCKS, Code.INVALID)])
async def test_recipients_must_have_been_the_list_shortly_before_the_offer(scene: Scene, age: int, code: Code) -> None:
    await scene.offer()
    scene.replace_operators()
    place = scene.task.project_id, CHALLENGER
    scene.chain.offers[place] = replace(scene.chain.offers[place], offered_at=scene.chain.head + age)
    assert (await scene.assess()).scores.code is code


async def test_operator_without_a_copy_has_no_result(scene: Scene) -> None:
    await scene.offer()
    with pytest.raises(Retry, match=r"^not_recipient:"):
        await scene.assess(NEWCOMER)


@pytest.mark.parametrize(("excess", "reason"), [(0, None), (1, Reason.OVERSIZE), (20_000, Reason.OVERSIZE)])
async def test_size_limit_applies_to_the_plain_model(scene: Scene, excess: int, reason: Reason | None) -> None:
    model = make_model(900_000)
    await scene.offer(model.replace(b"quality ", b"quality " + b" " * (MAX_BYTES + excess - len(model))))
    assessment = await scene.assess()
    assert assessment.reason is reason
    assert assessment.max_bytes[scene.task.input.challenger_cid] > MAX_BYTES  # or the performer could not store it


async def test_champion_opens_with_a_copy_or_its_published_key_whatever_its_recipients(scene: Scene) -> None:
    plain = await scene.assess()
    key, place = await scene.crown(), (scene.task.project_id, CHAMPION)
    scene.replace_operators()
    scene.chain.offers[place] = replace(scene.chain.offers[place], offered_at=scene.chain.head + 2 * RECIPIENT_BLOCKS)
    secret = await scene.assess()
    with pytest.raises(Retry, match=r"^no_key:"):  # not EVALUATOR_FAILED, which would suspend the project
        await scene.assess(NEWCOMER)

    scene.chain.offers[place] = replace(scene.chain.offers[place], key=key)
    assert secret.scores == plain.scores
    assert await scene.assess(NEWCOMER) == secret  # a performer that restarts proposes the same bytes


async def test_unreachable_node_gives_no_verdict(scene: Scene) -> None:
    await scene.offer()
    scene.chain.is_reachable = False
    with pytest.raises(Retry, match=r"^rpc_unreachable:"):
        await scene.assess()
