"""Checks a chaos run for lost, duplicate or conflicting results, by comparing the chain, Kafka and the logs."""

import json
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from devnet.audit import check_history, count_dead_letters, read_records
from devnet.chaos.contributors import Entry
from devnet.chaos.fleet import REPLICA, REPLICATED
from devnet.demo import Expectation
from devnet.network import Devnet
from devnet.running.ledger import fetch_events
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.core.events import ChainEvent, TaskExpired, TaskRejected, TaskSubmitted


@dataclass(frozen=True)
class History:
    """The data that a chaos test collects from the chain, Kafka and the logs, to check it afterwards."""

    entries: Sequence[Entry]
    events: Sequence[ChainEvent]  # from the chain
    records: Sequence[Any]  # from Kafka, decoded, including duplicates
    dead_letters: Mapping[str, int]  # by reason
    posts: Mapping[str, int]  # certificates posted by each aggregator process that held the lease


@dataclass(frozen=True)
class Verdict:
    """The pass or fail result of each check of a chaos test, and statistics for the report."""

    expectations: Sequence[Expectation]
    notes: Mapping[str, str] = field(default_factory=dict)


async def read_history(devnet: Devnet, entries: Sequence[Entry]) -> History:
    """Collect the run's history. Waits until the last event is finalized, and for a limited time until Kafka has it."""
    access = BusAccess(devnet.broker.bootstrap_servers)
    events = await fetch_events(devnet.rpc, devnet.network.deployment)
    records, dead_letters = await read_records(access, events), await count_dead_letters(access, events)
    return History(entries, events, records, dead_letters, _count_posted_certificates(devnet))


def judge(history: History) -> Verdict:
    """Check a run's history against the expected outcomes and invariants."""
    are_right = bool(history.entries) and all(entry.found is entry.expected for entry in history.entries)
    replicas = [name for name in history.posts if name.removesuffix(REPLICA) == f"aggregator-{REPLICATED}"]
    checks = {
        f"all {len(history.entries)} submissions have the right outcome": are_right,
        **check_history(history.events, history.records, history.dead_letters),
        "both replicas of one aggregator had the lease to post": len(replicas) == 2,
    }
    facts = [event.fact for event in history.events]
    return Verdict([Expectation(text, is_met) for text, is_met in checks.items()], _collect_statistics(history, facts))


def _collect_statistics(history: History, facts: Sequence[object]) -> Mapping[str, str]:
    attempts = Counter(type(fact).__name__ for fact in facts if isinstance(fact, TaskRejected | TaskExpired))
    return {
        "submissions with another outcome": ", ".join(
            f"{one.project_id}/{one.index} {one.found.name}" for one in history.entries if one.found is not one.expected
        ),
        "rejected or expired": ", ".join(f"{name} ×{count}" for name, count in attempts.items()),
        "settled in a later attempt": str(sum(isinstance(fact, TaskSubmitted) and fact.attempt > 0 for fact in facts)),
        "dead letters": ", ".join(f"{reason} ×{count}" for reason, count in history.dead_letters.items()),
        "certificates posted": ", ".join(f"{name} {count}" for name, count in history.posts.items()),
    }


def _count_posted_certificates(devnet: Devnet) -> Mapping[str, int]:
    """Count the certificates that each aggregator posted on chain, from its log. Skips replicas that never led."""
    counts = {}
    for process in devnet.supervisor.processes:
        if process.spec.name.startswith("aggregator"):
            lines = process.log_file.read_text(errors="replace").splitlines()
            events = Counter(json.loads(line).get("event") for line in lines if line.startswith("{"))
            if events["Lease taken"]:
                counts[process.spec.name] = events["Certificate posted"]
    return counts
