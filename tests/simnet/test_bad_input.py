"""Tests that invalid records go to each consumer's dead-letter queue with a reason, and delay nothing else."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, replace

import pytest

from tests.kit.simnet.attacks import ATTACKS, Attack, find_scene
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import BEST_PARAMETERS, BETTER_PARAMETERS, FIRST, open_project
from tests.kit.simnet.run import open_simnet
from tests.kit.simnet.stage import Stage
from tests.kit.simulated_time import simulate
from zarathustra.bus.records import Header
from zarathustra.core.outcomes import Outcome


@dataclass(frozen=True)
class Aftermath:
    """The results of all attacks in one run."""

    reasons: Mapping[str, Mapping[str, frozenset[str]]]  # attack → service → dead-letter reasons
    readers: Mapping[str, Counter[str]]  # attack → service → number of groups that rejected it
    outcomes: tuple[Outcome, ...]  # of the attacked submission and the next one
    unexpected: int  # dead letters of records that were not an attack


@pytest.fixture(scope="module")
def aftermath(stage: Stage) -> Aftermath:
    """Send all attacks in one run, while their task is open and has its honest proposal."""

    async def play() -> Aftermath:
        async with open_simnet(stage) as net:
            published = await open_project(net)
            await published.submit(BETTER_PARAMETERS)
            scene = await find_scene(net)
            for attack in ATTACKS:
                record = attack.build(scene)
                net.broker.append(replace(record, headers={**record.headers, Header.ID: attack.name.encode()}))
            first = await net.wait_for_outcome(published.project_id, FIRST)
            second = await published.settle(BEST_PARAMETERS, by=1)
            return read_aftermath(net, (first.outcome, second.outcome))

    return simulate(play())


@pytest.mark.parametrize("attack", ATTACKS, ids=lambda attack: attack.name)
def test_every_consumer_dead_letters_a_bad_record_with_its_reason(aftermath: Aftermath, attack: Attack) -> None:
    found = aftermath.reasons.get(attack.name, {})

    assert found == {kind: frozenset({reason.code}) for kind, reason in attack.reasons.items()}
    groups = {"validator": 3, "performer": 3, "aggregator": 1, "notifier": 1}
    assert aftermath.readers[attack.name] == {kind: groups[kind] for kind in attack.reasons}


def test_bad_records_do_not_delay_other_work(aftermath: Aftermath) -> None:
    assert aftermath.outcomes == (Outcome.IMPROVED, Outcome.IMPROVED)
    assert aftermath.unexpected == 0


def read_aftermath(net: Simnet, outcomes: tuple[Outcome, ...]) -> Aftermath:
    names = {attack.name for attack in ATTACKS}
    reasons: dict[str, dict[str, frozenset[str]]] = {}
    readers: dict[str, Counter[str]] = {name: Counter() for name in names}
    unexpected = 0
    for group in net.list_groups():
        kind = group.partition(".")[0]
        for letter in net.dead_letters(group):
            name = letter.headers[Header.ID].decode()
            if name not in names:
                unexpected += 1
                continue
            reason = letter.headers[Header.REASON].decode()
            told = reasons.setdefault(name, {})
            told[kind] = told.get(kind, frozenset()) | {reason}
            readers[name][kind] += 1
    return Aftermath(reasons, readers, outcomes, unexpected)
