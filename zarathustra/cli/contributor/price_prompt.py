"""Asks a contributor at a terminal for a model's price, if no dry run gives a default."""

from collections.abc import Callable
from functools import partial

import click

from zarathustra.chain.stored import StoredProject
from zarathustra.cli.output import echo_rows, wrap
from zarathustra.cli.running import read
from zarathustra.core.errors import Invalid, escape
from zarathustra.core.findings import Refusal, Rule
from zarathustra.core.formatting.amounts import Token
from zarathustra.core.rewards import compute_min_reward
from zarathustra.core.types import ProjectId
from zarathustra.formats.gain_texts import describe_next_step
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.quotes import fetch_best_offer
from zarathustra.sdk.projects.scoring import fetch_measure
from zarathustra.sdk.submissions.contributor import find_largest_reward
from zarathustra.sdk.submissions.pricing import parse_price

QUESTION = "Lowest reward for which your model may become public (leave empty to stop)"


def ask_for_missing_price[T](
    network: Network, project_id: ProjectId, submit: Callable[[str | None], T], price: str | None, *, may_ask: bool
) -> T:
    """Call `submit` with a price. If only a missing one stops it, show what gains earn, ask, and call it again."""
    try:
        return submit(price)
    except Refusal as refusal:
        if not may_ask or {finding.rule for finding in refusal.findings} != {Rule.PRICE_NEEDED}:
            raise
        project, token, rows = read(network, lambda reader: _fetch_rewards(reader, project_id))
        click.echo(wrap(escape(refusal.findings[0].message), indent=0))
        echo_rows(rows)
        check = partial(_check_answer, project, token)
        if not (price := click.prompt(QUESTION, default="", show_default=False, value_proc=check)):
            raise
    return submit(price)


async def _fetch_rewards(reader: Reader, project_id: ProjectId) -> tuple[StoredProject, Token, dict[str, str]]:
    project, measure = await reader.market.fetch_stored_project(project_id), await fetch_measure(reader, project_id)
    token, offer = await reader.tokens.fetch(project.token), await fetch_best_offer(reader, project_id, measure)
    rows = {
        "smallest win": f"earns {token.format(compute_min_reward(project))}",
        "next step": describe_next_step(measure, project.champion_score, project, token, project.ledger),
        "perfect model": f"earns up to {token.format(offer.reward)}",
        "below your price": f"costs the fee of {token.format(project.fee)}; your model stays secret",
    }
    return project, token, rows


def _check_answer(project: StoredProject, token: Token, answer: str) -> str:
    """Return an answer that is empty or a price that a win can reach. For any other, click asks again."""
    if not (answer := answer.strip()):
        return ""
    try:
        price = parse_price(answer, project, token)
    except Invalid as error:
        raise click.BadParameter(error.explain()) from error
    if price > (largest := find_largest_reward(project)):
        raise click.BadParameter(f"no win earns more than {token.format(largest)}")
    return answer
