"""Tests that digests reject values that an encoder would pad or truncate, which would cause hash collisions."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from tests.kit.chain.deployment import DOMAIN
from tests.kit.signing.values import INPUT_HASH
from zarathustra.core import digests
from zarathustra.core.digests import Domain, TaskInput
from zarathustra.core.errors import Invalid
from zarathustra.core.types import (
    Address,
    Attempt,
    BlockHash,
    Cid,
    Micro,
    OperatorId,
    Ppm,
    ProjectId,
    Seed,
    SubmissionIndex,
    TaskId,
)
from zarathustra.core.vote import Vote

OPERATOR = OperatorId(b"\x0a" * 20)
CONTRACT = Address(b"\x0c" * 20)
TASK = TaskId(b"\x07" * 32)
INPUT = TaskInput(TASK, Cid("a"), Cid("b"), Cid("c"), Cid("d"), 32, 0, Ppm(10_000), Micro(2))

SHORT = b"\x01" * 31
LONG = b"\x01" * 33
WRONG_LENGTHS: dict[str, Callable[[bytes], object]] = {
    "vote task": lambda value: Vote(TaskId(value), Attempt(0), INPUT_HASH, True),
    "vote evaluation": lambda value: Vote(TASK, Attempt(0), value, True),
    "payload hash": lambda value: digests.envelope_digest(DOMAIN, "topic", value, OPERATOR),
    "envelope operator": lambda value: digests.envelope_digest(DOMAIN, "topic", INPUT_HASH, OperatorId(value)),
    "key hash": lambda value: digests.possession_digest(DOMAIN, CONTRACT, OPERATOR, value),
    "possession operator": lambda value: digests.possession_digest(DOMAIN, CONTRACT, OperatorId(value), INPUT_HASH),
    "possession owner": lambda value: digests.possession_digest(DOMAIN, Address(value), OPERATOR, INPUT_HASH),
    "key": digests.key_hash,
    "domain": lambda value: Domain(1, Address(value)),
    "separator": lambda value: digests.domain_separator(1, Address(value)),
    "task contract": lambda value: digests.task_id(1, Address(value), ProjectId(1), SubmissionIndex(0), 0),
    "input task": lambda value: replace(INPUT, task_id=TaskId(value)),
    "input root": lambda value: digests.input_hash(value, Seed(INPUT_HASH)),
    "input seed": lambda value: digests.input_hash(INPUT_HASH, Seed(value)),
    "block hash": lambda value: digests.seed(BlockHash(value), 1, CONTRACT, TASK),
    "seed task": lambda value: digests.seed(BlockHash(INPUT_HASH), 1, CONTRACT, TaskId(value)),
    "salt": lambda value: digests.commitment(1, CONTRACT, ProjectId(1), CONTRACT, Cid("c"), value),
    "contributor": lambda value: digests.commitment(1, CONTRACT, ProjectId(1), Address(value), Cid("c"), TASK),
}


@pytest.mark.parametrize("value", [b"", SHORT, LONG], ids=["empty", "short", "long"])
@pytest.mark.parametrize("name", WRONG_LENGTHS)
def test_digest_rejects_a_value_of_the_wrong_length(name: str, value: bytes) -> None:
    with pytest.raises(Invalid, match=r"^unparsable:"):
        WRONG_LENGTHS[name](value)


@pytest.mark.parametrize(
    "build",
    [
        *(lambda number=number: Domain(number, CONTRACT) for number in (0, -1, 2**256)),
        *(lambda number=number: Vote(TASK, Attempt(number), INPUT_HASH, True) for number in (-1, 256)),
        lambda: replace(INPUT, champion_cid=Cid("c" * 65)),
        lambda: replace(INPUT, rounds=2**16),
        lambda: replace(INPUT, k=2**32),
        lambda: replace(INPUT, alpha_ppm=Ppm(-1)),
        lambda: replace(INPUT, tolerance=Micro(2**32)),
    ],
)
def test_signed_value_rejects_an_out_of_range_number_or_string(build: Callable[[], object]) -> None:
    with pytest.raises(Invalid):
        build()


def test_task_input_accepts_the_contracts_maximum_values() -> None:
    greatest = {"rounds": 2**16 - 1, "k": 2**32 - 1, "alpha_ppm": 2**32 - 1, "tolerance": 2**32 - 1}
    assert replace(INPUT, **greatest).rounds == 2**16 - 1  # type: ignore[arg-type]
