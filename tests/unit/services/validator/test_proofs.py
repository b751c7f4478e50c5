"""Tests for counting evaluation proofs as valid, wrong or missing, and that no operator can be framed."""

from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest

from tests.kit.bus.records import deliver
from tests.kit.chain.deployment import DOMAIN
from tests.kit.metrics import count
from tests.kit.scoring.artefacts import PYTHON_EVALUATOR, SQUARE
from tests.kit.scoring.fake_models import Artefacts
from tests.kit.signing.operators import OperatorKeys
from tests.kit.validator import KEYS, STRANGER, Scene, Site, open_scene
from zarathustra.core.decision import compute_proof
from zarathustra.core.messages import AttestationSigned
from zarathustra.core.types import OperatorId, Topic
from zarathustra.runtime.records import build_record
from zarathustra.signing.signer import EcdsaSigner

US, OTHER, THIRD = KEYS
FLOAT32 = Artefacts(architecture=SQUARE.replace(b'"exact"', b'"float32"'))


@pytest.fixture
async def scene(tmp_path: Path) -> AsyncIterator[Scene]:
    async with open_scene(tmp_path) as opened:
        yield opened


async def tell(site: Site, attestation: AttestationSigned, sender: OperatorKeys = OTHER) -> None:
    record = build_record(Topic.ATTESTATIONS, attestation, signer=EcdsaSigner(sender.ecdsa, DOMAIN), time_ms=1)
    assert await site.validator.on_attestation(deliver(record)) == ()


def find_counts(site: Site, keys: OperatorKeys = OTHER) -> dict[str, float]:
    counts = {
        result: count(site.metrics, "evaluation_proofs_total", operator=keys.operator_id.hex(), result=result)
        for result in ("valid", "wrong", "missing", "optional")
    }
    return {result: number for result, number in counts.items() if number}


@pytest.mark.parametrize("is_first", [True, False], ids=["before our vote", "after it"])
@pytest.mark.parametrize(
    ("artefacts", "drift", "whose", "result"),
    [
        (Artefacts(), 0, "own", "valid"),
        (Artefacts(), 100_000, "own", "valid"),
        (Artefacts(), 0, "copied", "wrong"),
        (FLOAT32, 0, "none", "missing"),
        (Artefacts(), 0, "none", "missing"),
        (FLOAT32, 100_000, "none", "optional"),
    ],
)
async def test_valid_copied_or_missing_proof_is_counted_once(
    scene: Scene, artefacts: Artefacts, drift: int, whose: str, result: str, is_first: bool
) -> None:
    proposal, site = await scene.propose(await scene.open_task(artefacts), drift=drift), scene.open_site(US)
    honest, copied = [await scene.vote(scene.open_site(keys), proposal) for keys in (OTHER, THIRD)]
    proof = {"own": honest.evaluation_proof, "copied": copied.evaluation_proof, "none": b""}[whose]
    if is_first:
        await tell(site, replace(honest, evaluation_proof=proof))
    await scene.vote(site, proposal)
    await tell(site, replace(honest, evaluation_proof=proof))
    await tell(site, honest)  # a second guess does not count
    assert find_counts(site) == {result: 1}


async def test_forged_attestation_counts_against_no_operator(scene: Scene) -> None:
    proposal, site = await scene.propose(await scene.open_task()), scene.open_site(US)
    honest = await scene.vote(scene.open_site(OTHER), proposal)
    await scene.vote(site, proposal)
    await tell(site, replace(honest, evaluation_proof=bytes(32)), THIRD)
    await tell(site, replace(honest, operator=STRANGER.operator_id), STRANGER)
    await tell(site, honest)
    assert [find_counts(site, keys) for keys in (OTHER, THIRD, STRANGER)] == [{"valid": 1}, {}, {}]


async def test_result_that_is_not_bit_exact_neither_has_nor_requires_a_proof(scene: Scene) -> None:
    proposal = await scene.propose(await scene.open_task(Artefacts(evaluator=PYTHON_EVALUATOR)))
    site, honest = scene.open_site(US), await scene.vote(scene.open_site(OTHER), proposal)
    await scene.vote(site, proposal)
    await tell(site, honest)
    assert (honest.approved, honest.evaluation_proof, find_counts(site)) == (True, b"", {})


def test_proof_matches_the_test_vector_that_other_releases_expect() -> None:
    proof = compute_proof(OperatorId(b"\x01" * 20), b"\x02" * 32, b"\x03" * 32)
    assert proof.hex() == "25039ea583ec2bf61d2a39318722458f128187efb0d07588ea266e974afb8254"
