"""Invariants that must hold after every fault scenario: nothing is lost, duplicated, stuck or wrong.

Each rule reads the chain and the bus, and returns one message per violation.
"""

from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import suppress
from typing import Final

from services.aggregator.wiring import POSTER
from services.notifier.handlers import TOLD_FACTS
from services.notifier.settings import Settings as NotifierSettings
from services.notifier.wiring import TOPICS as NOTIFIER_TOPICS
from services.performer.wiring import ROLE as PERFORMER
from services.validator.wiring import ROLE as VALIDATOR
from tests.kit.simnet.accounts import CONTRIBUTOR_KEYS, OWNER_KEY, TREASURY
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.services import build_assess
from tests.kit.simnet.stage import Operator
from zarathustra.bus.records import Partition
from zarathustra.bus.topics import group_name
from zarathustra.chain.events.scan import ChainScanner
from zarathustra.core.digests import evaluation_hash
from zarathustra.core.errors import Invalid
from zarathustra.core.events import (
    ChainEvent,
    OperatorSlashed,
    Retracted,
    TaskSubmitted,
    chain_record_id,
)
from zarathustra.core.messages import AttestationSigned, CertificateIssued, EvaluationProposed, Message
from zarathustra.core.outcomes import SCORED, Code, Outcome
from zarathustra.core.project import Project, Submission, SubmissionStatus
from zarathustra.core.types import ZERO_ADDRESS, Address, BlockNumber, OperatorId, ProjectId, SubmissionIndex, Topic
from zarathustra.runtime.consumer_loop.routes import list_topics
from zarathustra.runtime.records import read_message
from zarathustra.sdk.operators.transactions import claim_fees
from zarathustra.signing.ecdsa import compute_address

PROJECT: Final = ProjectId(1)
DUST: Final = 5  # the maximum remainder, in wei, from splitting one fee
UNSCORED: Final = {
    Code.INVALID: Outcome.INVALID,
    Code.UNAVAILABLE: Outcome.UNAVAILABLE,
    Code.EVALUATOR_FAILED: Outcome.EVALUATOR_FAILED,
}

Rule = Callable[[Simnet, Operator | None], Awaitable[Iterable[str]]]
"""An invariant check. It takes the simnet and its dishonest operator, if any."""


async def find_breaches(net: Simnet, liar: Operator | None) -> tuple[str, ...]:
    """Check all invariants and return their violations."""
    return tuple([breach for rule in RULES for breach in await rule(net, liar)])


async def check_ends(net: Simnet, _: Operator | None) -> Iterable[str]:
    """Check that every submission is final, and that evaluated ones match an honest evaluation.

    The last submission was made after all faults ended, so it must have been scored.
    """
    submissions = await fetch_submissions(net)
    breaches = [
        f"submission {index} {breach}"
        for index, submission in enumerate(submissions)
        for breach in await _check_end(net, submission)
    ]
    last = submissions[-1].outcome
    return breaches if last in SCORED else [*breaches, f"the last submission ended as {last.name}"]


async def _check_end(net: Simnet, submission: Submission) -> list[str]:
    if submission.status is not SubmissionStatus.FINAL:
        return [f"is not final: {submission.status.name}"]
    if submission.outcome not in {*SCORED, *UNSCORED.values()}:
        return []  # it was not evaluated
    task = await net.reader.fetch_task(submission.task_id)
    assess = build_assess(net, net.operators[0])
    truth = (await assess(task, await net.fetch_seed(task), gives_up_on_challenger=True)).scores
    is_right = submission.outcome in SCORED if truth.code is Code.VALID else submission.outcome is UNSCORED[truth.code]
    claimed = (submission.champion_score, submission.challenger_score, submission.gain_lower_bound)
    if is_right and claimed == (truth.champion_score, truth.challenger_score, truth.gain_lower_bound):
        return []
    return [f"ended as {submission.outcome.name} with {claimed}, but an honest evaluation says {truth}"]


async def check_events(net: Simnet, _: Operator | None) -> Iterable[str]:
    """Check that the indexer's published events, minus its retractions, equal the events on the chain."""
    on_chain = {chain_record_id(event): event for event in await fetch_events(net)}
    on_bus = {}
    for message in net.messages(Topic.CHAIN_EVENTS):
        if isinstance(message, ChainEvent):
            on_bus[chain_record_id(message)] = message
        elif isinstance(message, Retracted):
            on_bus.pop(chain_record_id(message.event), None)
    return [
        *(f"event is not on the bus: {on_chain[name]}" for name in on_chain.keys() - on_bus.keys()),
        *(f"event is on the bus and not on the chain: {on_bus[name]}" for name in on_bus.keys() - on_chain.keys()),
        *_check_notifications(net, on_chain.values()),
    ]


async def fetch_events(net: Simnet) -> list[ChainEvent]:
    scanner = ChainScanner(net.rpc, net.deployment)
    numbers = [BlockNumber(number) for number in range(net.deployment.deployed_at, net.head + 1)]
    blocks = await scanner.fetch_blocks(await scanner.fetch_headers(numbers))
    return [event for block in blocks for event in block.events]


def _check_notifications(net: Simnet, events: Iterable[ChainEvent]) -> Iterator[str]:
    told = {notification.id for notification in net.notifications}
    for event in events:
        if type(event.fact) in TOLD_FACTS and str(chain_record_id(event)) not in told:
            yield f"nobody was told of {event.fact}"


async def check_votes(net: Simnet, liar: Operator | None) -> Iterable[str]:
    """Check that no honest operator casts conflicting votes, issues conflicting certificates or is slashed."""
    honest = _list_honest(net, liar)
    proposals = [
        message for _, message in read_valid(net, Topic.EVALUATIONS) if isinstance(message, EvaluationProposed)
    ]
    inputs = {evaluation_hash(one.evaluation): one.evaluation.input_hash for one in proposals}
    said = defaultdict[tuple[object, ...], set[tuple[bytes, bool]]](set)
    for sender, message in [*read_valid(net, Topic.ATTESTATIONS), *read_valid(net, Topic.CERTIFICATES)]:
        if sender not in honest:
            continue
        if isinstance(message, AttestationSigned):
            place = ("votes", sender, message.task_id, message.attempt, inputs.get(message.evaluation_hash))
            said[place].add((message.evaluation_hash, message.approved))
        elif isinstance(message, CertificateIssued):
            evaluation = message.proposal.evaluation
            place = ("certificates", "", evaluation.task_id, evaluation.attempt, evaluation.input_hash)
            said[place].add((evaluation_hash(evaluation), message.approved))
    slashed = [fact for fact in net.facts(OperatorSlashed) if fact.operator in honest]
    return [
        *(f"contradicting {place[0]} {place[1:]}: {votes}" for place, votes in said.items() if len(votes) > 1),
        *(f"an honest operator lost stake: {fact}" for fact in slashed),
    ]


async def check_money(net: Simnet, _: Operator | None) -> Iterable[str]:
    """Check that every balance matches the table of outcomes to the wei, apart from rounding remainders."""
    project, submissions = await net.fetch_project(PROJECT), await fetch_submissions(net)
    expected = Counter({TREASURY: 0, **dict.fromkeys(map(compute_address, CONTRIBUTOR_KEYS), 0)})
    facts = [event.fact for event in await fetch_events(net)]
    for submission in submissions[1:]:
        contributor, treasury = share_bond(project, submission.outcome)
        expected.update({submission.contributor: contributor, TREASURY: treasury})
    found = {account: await net.market.fetch_credit(account, ZERO_ADDRESS) for account in expected}
    # The treasury also gets absent signers' shares, up to a quarter of a fee plus rounding.
    # `_check_remainder` is exact.
    absences = sum(isinstance(one, TaskSubmitted) and one.bitmap.bit_count() < len(net.operators) for one in facts)
    if 0 <= found[TREASURY] - expected[TREASURY] <= absences * (project.params.fee // 4 + DUST):
        expected[TREASURY] = found[TREASURY]
    rewards = sum(one.outcome is Outcome.IMPROVED for one in submissions) * project.params.max_reward
    return [
        *(f"{one.hex()} has {found[one]} wei, not {expected[one]}" for one in expected if found[one] != expected[one]),
        *(["the pool is not what rewards left"] if project.pool_free + rewards != project.params.pool else []),
        *await _check_remainder(net, len(submissions)),
    ]


async def _check_remainder(net: Simnet, settlements: int) -> list[str]:
    """Claim the operators' fees, then compare the market contract's balance with its liabilities."""
    client = net.open_client(OWNER_KEY)
    for operator in net.operators:
        await claim_fees(client, operator.operator_id)
    project = await net.fetch_project(PROJECT)
    accounts = [TREASURY, *map(compute_address, CONTRIBUTOR_KEYS), *(Address(one.operator_id) for one in net.operators)]
    owed = [await net.market.fetch_credit(account, ZERO_ADDRESS) for account in accounts]
    held = await net.market.fetch_balance(net.deployment.model_submission)
    rest = held - sum(owed) - project.pool_free - project.budget_free
    return [] if 0 <= rest <= settlements * DUST else [f"{rest} wei are nobody's"]


def share_bond(project: Project, outcome: Outcome) -> tuple[int, int]:
    """Return the payouts to the contributor and the treasury for an outcome, as listed in `docs/spec/protocol.md`."""
    bond, fee = project.params.bond, project.params.fee
    match outcome:
        case Outcome.IMPROVED:
            return bond + project.params.max_reward, 0
        case Outcome.NOT_IMPROVED | Outcome.UNAVAILABLE | Outcome.WORSE | Outcome.INVALID:
            return bond - fee, 0
        case Outcome.UNREVEALED:
            return bond - fee, fee
    return bond, 0


async def check_progress(net: Simnet, _: Operator | None) -> Iterable[str]:
    """Check that every consumer group has processed and committed all records of its topics."""
    groups = {NotifierSettings.group: NOTIFIER_TOPICS}
    for operator in net.operators:
        groups[group_name("performer", operator.operator_id)] = PERFORMER.topics
        groups[group_name("validator", operator.operator_id)] = VALIDATOR.topics
        if f"aggregator-{operator.number}" in net.services:
            groups[group_name(POSTER, operator.operator_id)] = (Topic.CERTIFICATES,)
    return [breach for group, topics in groups.items() for breach in _check_group(net, group, topics)]


def _check_group(net: Simnet, group: str, topics: Iterable[str]) -> Iterator[str]:
    committed = net.broker.get_committed(group)
    for topic in list_topics(topics, group):
        for number in {delivery.partition for delivery in net.read(topic)}:
            partition = Partition(topic, number)
            done, end = committed.get(partition, 0), net.broker.get_end(partition)
            if done < end:
                yield f"{group} has finished {done} of {end} records of {topic}/{number}"


async def fetch_submissions(net: Simnet) -> list[Submission]:
    count = (await net.fetch_project(PROJECT)).submission_count
    return [await net.fetch_submission(PROJECT, SubmissionIndex(index)) for index in range(count)]


def read_valid(net: Simnet, topic: Topic) -> Iterator[tuple[OperatorId, Message]]:
    """Yield the messages in valid envelopes, with their senders."""
    for delivery in net.read(topic):
        with suppress(Invalid):
            yield read_message(delivery, net.domain)


def _list_honest(net: Simnet, liar: Operator | None) -> set[OperatorId]:
    return {one.operator_id for one in net.operators if one is not liar}


RULES: Final[tuple[Rule, ...]] = (check_ends, check_events, check_votes, check_progress, check_money)
