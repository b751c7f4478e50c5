"""Chooses a sealed model's price: the lowest reward for which it may win, and so become public.

Encryption alone would let an owner's evaluator shrink the gain on operators' machines, and buy the model for the
smallest reward.
"""

from dataclasses import replace
from pathlib import Path
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import Token, split_amount
from zarathustra.core.project import RewardRule
from zarathustra.core.reasons import Reason
from zarathustra.core.rewards import compute_min_reward
from zarathustra.core.types import ProjectId, Wei
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.projects.download import fetch_spec
from zarathustra.sdk.submissions.champion_check import ChampionCheck
from zarathustra.sdk.submissions.contributor import is_unfinished
from zarathustra.sdk.submissions.retrying import Notice, build_warning
from zarathustra.sdk.submissions.tickets import MAX_PRICE, Ticket, TicketFolder

OPTION: Final = "`min_reward` (--min-reward)"

MinReward = str | int | None


async def parse_min_reward(check: ChampionCheck, project_id: ProjectId, min_reward: MinReward) -> Wei | None:
    """Return the price that a user has stated, or None if there is none or the project has no use for it.

    Raises Invalid if it is no amount of the project's currency and, unless forced, if the project cannot honour it.
    """
    if min_reward is None:
        return None
    reader = check.reader
    project = await reader.market.fetch_stored_project(project_id)
    token = await reader.tokens.fetch(project.token)
    price = _parse_amount(min_reward, token)
    if project.reward_rule is RewardRule.FIXED:
        if price > project.max_reward:
            check.notify(build_warning(f"Every win earns {token.format(project.max_reward)}, so {OPTION} is ignored."))
        return None
    has_no_unit = isinstance(min_reward, str) and not split_amount(min_reward)[1]
    if has_no_unit and 0 < price < compute_min_reward(project):  # the user hardly means the smallest unit
        raise Invalid(Reason.BAD_ARGUMENT, f"{OPTION} needs a unit, as in '{token.format(project.max_reward // 2)}'")
    if not await reader.market.fetch_is_sealed(project_id):
        if price:
            why = f"project {project_id} has a gate or is on an older market, so it cannot honour {OPTION}"
            check.stop(Reason.BAD_ARGUMENT, f"{why}: a model there is public before it is scored")
        return None
    if price > project.max_reward:
        most = token.format(project.max_reward)
        check.stop(Reason.BAD_ARGUMENT, f"no win earns more than {most}, so the model would miss with this {OPTION}")
    return price


def _parse_amount(amount: object, token: Token) -> Wei:
    if type(amount) is not int and not isinstance(amount, str):
        why = f"{OPTION} is an amount such as '0.2 ETH', or a whole number of wei, not {amount!r}"
        raise Invalid(Reason.BAD_ARGUMENT, why)
    try:
        price = token.parse(str(amount))
    except Invalid as error:
        raise Invalid(Reason.BAD_ARGUMENT, f"{OPTION}: {error.message}") from error
    if price > MAX_PRICE:
        raise Invalid(Reason.BAD_ARGUMENT, f"{OPTION} is more than any project can pay")
    return price


async def add_price(check: ChampionCheck, ticket: Ticket, model: bytes, stated: Wei | None) -> Ticket:
    """Return a new ticket whose offer has the `stated` price, or else half of the dry run's reward.

    Raises Invalid(BAD_ARGUMENT) if the project has a Python evaluator, and neither gives a price.
    """
    if ticket.seal is None or stated is not None:
        return _reprice(check, ticket, stated)
    return ticket.with_price(_halve(await _estimate_reward(check, ticket, model)))


async def update_price(
    client: Client, tickets: TicketFolder, path: Path, ticket: Ticket, check: ChampionCheck, stated: Wei | None = None
) -> Ticket:
    """Give a saved ticket the stated price or that of a newer dry run, unless its offer is out. Report the price."""
    if ticket.offer is None:
        return ticket
    if not await is_unfinished(client.reader, ticket):
        if stated not in (None, ticket.offer.price):
            check.notify(build_warning("The model is offered already, so it keeps its earlier price."))
        return ticket
    priced = _reprice(check, ticket, stated)
    if priced != ticket:
        tickets.save_price(path, priced)
    await _report_price(check, priced)
    return priced


def _reprice(check: ChampionCheck, ticket: Ticket, stated: Wei | None) -> Ticket:
    """Return a ticket with the `stated` price. Without one, the check's dry run replaces an earlier dry run's price."""
    if ticket.seal is None:
        return ticket
    if stated is not None:
        return replace(ticket, seal=replace(ticket.seal, is_price_stated=True)).with_price(stated)
    if ticket.seal.is_price_stated or check.reward is None:
        return ticket
    return ticket.with_price(_halve(check.reward))


def _halve(reward: Wei) -> Wei:
    return Wei(reward // 2)  # a higher price would refuse every honest win after a rival's small gain


async def _estimate_reward(check: ChampionCheck, ticket: Ticket, model: bytes) -> Wei:
    """Return the reward of a dry run, or 0 if there is none and the model can do without a price."""
    reader, project_id = check.reader, ticket.project_id
    if (await reader.market.fetch_stored_project(project_id)).reward_rule is RewardRule.FIXED:
        return check.reward or Wei(0)
    is_python = (await fetch_spec(reader, project_id, "evaluator")).has_python_evaluator
    # A built-in evaluator cannot cheat, so a forced submission need not wait for a dry run.
    reward, failure = await check.find_reward(ticket, model, may_score=is_python or not check.force)
    if reward is None and is_python:
        why = (
            f"your model needs a price, and no dry run gives one ({failure}). Pass {OPTION}, the lowest reward that "
            "you accept, such as '0.2 ETH'. Without a price, the owner's code could buy the model for almost nothing"
        )
        raise Invalid(Reason.BAD_ARGUMENT, why).with_own_remedy()
    return reward or Wei(0)


async def _report_price(check: ChampionCheck, ticket: Ticket) -> None:
    """Tell the user a ticket's price, and warn if the dry run earns less."""
    if ticket.seal is None or ticket.offer is None:
        return
    project = await check.reader.market.fetch_stored_project(ticket.project_id)
    if project.reward_rule is RewardRule.FIXED:
        return
    price, token = ticket.offer.price, await check.reader.tokens.fetch(project.token)
    if not price:
        text = f"none, so any win makes your model public; {OPTION} sets one"
    else:
        source = "" if ticket.seal.is_price_stated else ", half of the dry run's reward"
        text = f"{token.format(price)}{source}; a smaller reward is a miss, which keeps your model secret"
    check.notify(Notice("price", text, {"price_wei": str(price)}))
    if check.reward is not None and check.reward < price:
        earned = token.format(check.reward)
        check.notify(build_warning(f"The dry run earns only {earned}, so your model will probably miss its price."))


def require_no_price(project_id: ProjectId, min_reward: MinReward) -> None:
    """Raise Invalid if a competition's entry is given a price."""
    if min_reward is not None:
        raise Invalid(Reason.BAD_ARGUMENT, f"project {project_id} is a competition, so {OPTION} does not apply")
