"""Queries for one operator's track record: vote latency, reasons for abstaining, and earnings."""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import date
from statistics import median
from typing import Any, Final, get_args

from sqlalchemy import ColumnElement, and_, func, select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.history import read_events, read_rotated_keys
from services.portal.projection.reads.fees import FEE_CLAIMS, GetRelease, estimate_unclaimed
from services.portal.projection.reads.queries import find_operator, read_units
from services.portal.projection.reads.story import explain_code
from services.portal.projection.tables import facts
from services.portal.projection.views import to_time
from services.portal.schemas import AbstentionCount, Conduct, Earning, LatenessCount, WorkingDay
from zarathustra.chain.contract_releases import NEWEST
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.core.events import ChainEvent, Credited, GovernanceFact
from zarathustra.core.messages import Abstained, AttestationSigned, EvaluationProposed
from zarathustra.wire.codec import decode_as

MAX_DAYS: Final = 14  # the bus keeps votes this long
MAX_MESSAGES: Final = 1_000  # the page shows an operator's recent behaviour, not its whole history
LIMITS: Final = (1, 5, 15, 60, 300)  # the upper limits of the histogram's buckets, in seconds


async def read_conduct(
    connection: AsyncConnection, operator_id: bytes, get_release: GetRelease = lambda _project_id: NEWEST
) -> Conduct:
    """Load an operator's track record. Raises Invalid(NOT_FOUND)."""
    operator = await find_operator(connection, operator_id)
    rotated = await read_rotated_keys(connection)
    names = frozenset({operator_id, *(key for key, name in rotated.items() if name == operator_id)})
    is_theirs = facts.c.operator.in_(names)
    votes = await _read_vote_latencies(connection, is_theirs)
    governance = await read_events(connection, facts.c.type.in_([kind.__name__ for kind in get_args(GovernanceFact)]))
    return Conduct(
        operator=operator,
        lateness=build_latency_histogram(seconds for _day, seconds in votes),
        abstentions=await _count_abstentions(connection, is_theirs),
        earnings=await _add_token_units(connection, await _sum_earnings(connection, operator_id)),
        unclaimed=await _add_token_units(
            connection, await estimate_unclaimed(connection, operator, names, governance, get_release)
        ),
        days=list_days(votes),
    )


def list_days(votes: Iterable[tuple[date, float]]) -> tuple[WorkingDay, ...]:
    """Group vote latencies by day, and return the latest days, the newest first."""
    by_day: dict[date, list[float]] = {}
    for day, seconds in votes:
        by_day.setdefault(day, []).append(seconds)
    newest = sorted(by_day.items(), reverse=True)[:MAX_DAYS]
    return tuple(WorkingDay(day, len(taken), median(taken)) for day, taken in newest)


async def _add_token_units(connection: AsyncConnection, earnings: Sequence[Earning]) -> tuple[Earning, ...]:
    units = await read_units(connection, [one.token for one in earnings])
    return tuple(replace(one, unit=units.get(one.token)) for one in earnings)


def build_latency_histogram(seconds: Iterable[float]) -> tuple[LatenessCount, ...]:
    """Build the histogram of vote latencies. Its last bucket has no upper limit."""
    counts = Counter(bisect_left(LIMITS, one) for one in seconds)
    return tuple(LatenessCount(limit, counts[place]) for place, limit in enumerate((*LIMITS, None)))


async def _read_vote_latencies(
    connection: AsyncConnection, is_theirs: ColumnElement[bool]
) -> Sequence[tuple[date, float]]:
    """Return each vote's day and its latency after the evaluation, using the two senders' own timestamps."""
    proposal = facts.alias()
    is_before = and_(
        proposal.c.task_id == facts.c.task_id,
        proposal.c.type == EvaluationProposed.__name__,
        proposal.c.time_ms <= facts.c.time_ms,
    )
    proposed = select(func.max(proposal.c.time_ms)).where(is_before).scalar_subquery()
    rows = await connection.execute(_select_latest(is_theirs, AttestationSigned, facts.c.time_ms, proposed))
    return [
        (to_time(voted_ms).date(), (voted_ms - proposed_ms) / 1_000)
        for voted_ms, proposed_ms in rows
        if proposed_ms is not None
    ]


async def _count_abstentions(
    connection: AsyncConnection, is_theirs: ColumnElement[bool]
) -> tuple[AbstentionCount, ...]:
    values = await connection.scalars(_select_latest(is_theirs, Abstained, facts.c.value))
    counts = Counter(explain_code(decode_as(Abstained, value).reason) for value in values)
    return tuple(AbstentionCount(reason, count) for reason, count in counts.most_common())


async def _sum_earnings(connection: AsyncConnection, operator_id: bytes) -> tuple[Earning, ...]:
    """Sum the fees that an operator has collected from all markets, per currency.

    Only the `Credited` events that directly follow the operator's fee claim event are counted. Later events in the same
    transaction may concern other accounts, because anyone can batch a fee claim with other calls. Each such call emits
    another event before it credits anything, which marks where the fee claim ends.
    """
    claims = await _read_chain_events(connection, and_(facts.c.operator == operator_id, facts.c.type.in_(FEE_CLAIMS)))
    blocks = {claim.block_number for claim in claims}
    credited = await _read_chain_events(
        connection, and_(facts.c.type == Credited.__name__, facts.c.block_number.in_(blocks))
    )
    logs = {(event.transaction_hash, event.log_index): event.fact for event in credited}
    sums = Counter[str]()
    for claim in claims:
        position = claim.log_index + 1
        while isinstance(credit := logs.get((claim.transaction_hash, position)), Credited):
            sums[format_address(credit.token)] += credit.amount
            position += 1
    return tuple(Earning(token, str(amount)) for token, amount in sorted(sums.items()))


async def _read_chain_events(connection: AsyncConnection, chosen: ColumnElement[bool]) -> Sequence[ChainEvent]:
    values = await connection.scalars(select(facts.c.value).where(chosen, facts.c.is_live))
    return [decode_as(ChainEvent, value) for value in values]


def _select_latest(is_theirs: ColumnElement[bool], kind: type, *columns: Any) -> Any:
    query = select(*columns).where(is_theirs, facts.c.type == kind.__name__)
    return query.order_by(facts.c.sequence.desc()).limit(MAX_MESSAGES)
