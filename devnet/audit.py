"""`python -m devnet.audit` compares a network's chain with its Kafka topics, to find lost or duplicate records.

Run it where the brokers are reachable, after all submissions are final. It only reads. Exit status 1 if a check fails.
"""

import argparse
import asyncio
import sys
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from devnet.running.ledger import fetch_events
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import fetch_missing_topics
from zarathustra.bus.kafka.reading import read_topic
from zarathustra.bus.records import Header
from zarathustra.bus.topics import group_name, group_topics
from zarathustra.chain.deployments.deployment import load_record
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.core.events import (
    ChainEvent,
    OperatorRegistered,
    Retracted,
    SubmissionRevealed,
    SubmissionSettled,
    TaskOpened,
    TaskSubmitted,
)
from zarathustra.core.messages import AttestationSigned, CertificatePosted, EvaluationProposed
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Topic
from zarathustra.wire.codec import decode

CATCH_UP_READS: Final = 20
CATCH_UP_SECONDS: Final = 3.0
TOPICS: Final = (Topic.CHAIN_EVENTS, Topic.EVALUATIONS, Topic.ATTESTATIONS, Topic.CERTIFICATES)
GROUPS: Final = ("performer", "validator", "aggregator", "poster")
# An outage can delay a proposal until its task is settled or the next attempt has begun.
LATE: Final = frozenset({Reason.WRONG_ATTEMPT.code, Reason.TASK_CLOSED.code})


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m devnet.audit", description=__doc__)
    parser.add_argument("--rpc-url", required=True)
    parser.add_argument(
        "--bootstrap-servers",
        required=True,
        action="append",
        help="Kafka's brokers; repeat it for each site, the indexer's first",
    )
    parser.add_argument("--deployment-file", type=Path, required=True)
    parser.add_argument("--upgraded", action="store_true", help="the evaluators were upgraded while a task was open")
    arguments = parser.parse_args()
    first, *others = map(BusAccess, arguments.bootstrap_servers)
    checks = asyncio.run(
        audit(arguments.rpc_url, first, arguments.deployment_file, others, upgraded=arguments.upgraded)
    )
    sys.stdout.writelines(f"{'ok' if is_met else 'FAILED'}: {text}\n" for text, is_met in checks.items())
    return 0 if all(checks.values()) else 1


async def audit(
    rpc_url: str,
    access: BusAccess,
    deployment_file: Path,
    other_sites: Sequence[BusAccess] = (),
    *,
    upgraded: bool = False,
) -> dict[str, bool]:
    """Compare the contract events with the Kafka records, and return whether each named check passes.

    The checks are stricter than those of the fault-injection test (`devnet chaos`): operators must agree on every
    evaluation at the first attempt. `access` is the Kafka of the indexer's site. The other sites' records count too,
    because a certificate stays on the broker of the aggregator that built it.
    """
    async with HttpRpc([rpc_url]) as rpc:
        events = await fetch_events(rpc, load_record(deployment_file).deployment)
    records, dead_letters = await read_records(access, events), await count_dead_letters(access, events)
    for site in other_sites:
        records += await read_records(site, ())
        dead_letters += await count_dead_letters(site, events)
    return check_history(events, records, dead_letters, upgraded=upgraded) | check_votes(events, records)


async def read_records(access: BusAccess, events: Sequence[ChainEvent]) -> list[object]:
    """Read and decode the records of the Kafka topics that all operators share.

    The indexer service copies contract events to Kafka. This waits up to a minute for all of `events` to arrive there.
    """
    for _ in range(CATCH_UP_READS):
        deliveries = [delivery for topic in TOPICS for delivery in await read_topic(access, topic)]
        records: list[object] = [
            decode(one.record.headers[Header.TYPE].decode(), one.record.value) for one in deliveries
        ]
        if _have_same_events(events, records):
            break
        await asyncio.sleep(CATCH_UP_SECONDS)
    return records


async def count_dead_letters(access: BusAccess, events: Sequence[ChainEvent]) -> Counter[str]:
    """Count the records in the dead-letter queues of all registered operators' services, by reason code."""
    operators = [event.fact.operator for event in events if isinstance(event.fact, OperatorRegistered)]
    topics = [group_topics(group_name(service, one)).dead_letters for service in GROUPS for one in operators]
    missing = await fetch_missing_topics(access, topics)
    letters = [letter for topic in topics if topic not in missing for letter in await read_topic(access, topic)]
    return Counter(letter.record.headers[Header.REASON].decode() for letter in letters)


def check_history(
    events: Sequence[ChainEvent], records: Sequence[object], dead_letters: Mapping[str, int], *, upgraded: bool = False
) -> dict[str, bool]:
    """Check that no submission or record was lost or duplicated, and return whether each named check passes.

    These invariants hold after any outage. For example, each revealed submission is settled exactly once.

    With `upgraded`, a performer may propose the same scores twice with different reports, and attesters may refuse the
    second. That happens if it restarts after its evaluator's upgrade, because a report names the evaluator's platform.
    """
    facts = [event.fact for event in events]
    settled = Counter((fact.project_id, fact.index) for fact in facts if isinstance(fact, SubmissionSettled))
    revealed = {(fact.project_id, fact.index) for fact in facts if isinstance(fact, SubmissionRevealed)}
    submitted = Counter(fact.task_id for fact in facts if isinstance(fact, TaskSubmitted))
    opened = Counter({fact.task_id for fact in facts if isinstance(fact, TaskOpened)})
    posted = {one.task_id for one in records if isinstance(one, CertificatePosted)}
    votes = [
        ((one.task_id, one.attempt, one.operator), (one.evaluation_hash, one.approved))
        for one in records
        if isinstance(one, AttestationSigned)
    ]
    evaluations = {one.evaluation for one in records if isinstance(one, EvaluationProposed)}
    results = {replace(one, report_hash=bytes(32)) for one in evaluations} if upgraded else evaluations
    proposals = [((one.task_id, one.attempt), one) for one in results]
    refusals = {Reason.ALREADY_VOTED.code} if len(results) < len(evaluations) else set()
    unexpected = "".join(f", not {code}" for code in sorted(dead_letters.keys() - LATE - refusals))
    return {
        "each revealed submission is settled once": bool(revealed) and settled == Counter(revealed | settled.keys()),
        "each task is settled once, and none expired": opened == submitted,
        "each settlement is reported on the bus": posted == submitted.keys(),
        "the bus has the chain's events, no more and no fewer": _have_same_events(events, records),
        "no operator signed two votes in one attempt": not _has_conflict(votes),
        "no performer proposed two evaluations in one attempt": not _has_conflict(proposals),
        f"the only dead letters are proposals that came too late{unexpected}": not unexpected,
    }


def check_votes(events: Sequence[ChainEvent], records: Sequence[object]) -> dict[str, bool]:
    """Check that Kafka lost no operator's vote, and return whether each named check passes.

    The checks assume honest operators, and outages shorter than one attempt at an evaluation.
    """
    settled = [event.fact for event in events if isinstance(event.fact, TaskSubmitted)]
    votes = {(one.task_id, one.attempt, one.operator) for one in records if isinstance(one, AttestationSigned)}
    voters = Counter((task_id, attempt) for task_id, attempt, _ in votes)
    return {
        "each task is settled in its first attempt": all(task.attempt == 0 for task in settled),
        "the bus has the votes of each certificate": all(
            voters[task.task_id, task.attempt] >= task.bitmap.bit_count() for task in settled
        ),
    }


def _have_same_events(events: Sequence[ChainEvent], records: Sequence[object]) -> bool:
    last_block = max((event.block_number for event in events), default=0)  # ignore blocks that were mined since
    retracted = {one.event for one in records if isinstance(one, Retracted)}
    published = {one for one in records if isinstance(one, ChainEvent) and one.block_number <= last_block}
    return published - retracted == set(events)


def _has_conflict(pairs: Iterable[tuple[Hashable, Hashable]]) -> bool:
    """Return whether any key has two different values."""
    values = defaultdict(set)
    for key, value in pairs:
        values[key].add(value)
    return any(len(found) > 1 for found in values.values())


if __name__ == "__main__":
    sys.exit(main())
