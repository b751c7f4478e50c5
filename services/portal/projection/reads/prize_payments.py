"""Finds the wallet that got a competition's prize, and the transactions that paid it."""

from dataclasses import dataclass
from typing import Final

from sqlalchemy import select, tuple_
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.entrants import read_latest
from services.portal.projection.tables import facts
from services.portal.schemas import Project
from zarathustra.chain.deployments.addresses import format_address, parse_address
from zarathustra.core.events import PayeeSet, RewardPaid, Withdrawn
from zarathustra.wire.codec import decode_event

MAX_WITHDRAWALS: Final = 100  # anybody can credit an account with dust, and pay that out


@dataclass(frozen=True)
class PrizePayment:
    """A prize is first credited to an address in the market, and then sent to a wallet.

    Attributes:
        wallet: The address that got the prize or, until it is sent, the one that it is credited to.
        transaction: The transfer or, until then, the credit.
    """

    wallet: str
    transaction: str
    is_sent: bool


async def read_prize_payment(connection: AsyncConnection, project: Project) -> PrizePayment | None:
    """Return where a competition's prize has gone; None until it is credited."""
    if project.competition is None or (winner := project.competition.winner) is None:
        return None
    is_own = (facts.c.project_id == project.project_id) & facts.c.is_live
    query = select(facts).where(is_own, facts.c.submission_index == winner.index, facts.c.type == RewardPaid.__name__)
    if (credit := (await connection.execute(query)).first()) is None:
        return None
    author = parse_address(winner.contributor)
    named = await read_latest(connection, PayeeSet, is_own & (facts.c.account == author))
    payee = named[0].payee if named else author
    position = facts.c.block_number, facts.c.log_index
    is_later = tuple_(*position) > (credit.block_number, credit.log_index)
    later = select(facts.c.value).where(facts.c.type == Withdrawn.__name__, facts.c.account == payee, facts.c.is_live)
    for value in await connection.scalars(later.where(is_later).order_by(*position).limit(MAX_WITHDRAWALS)):
        event = decode_event(value)
        if not isinstance(fact := event.fact, Withdrawn) or format_address(fact.token) != project.token:
            continue
        if fact.amount >= int(winner.reward or 0):  # a withdrawal empties the credit, so less is from another market
            return PrizePayment(format_address(fact.to), f"0x{event.transaction_hash.hex()}", is_sent=True)
    return PrizePayment(format_address(payee), f"0x{credit.transaction_hash.hex()}", is_sent=False)
