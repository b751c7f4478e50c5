"""The steps and output of `submission submit` and `submission resume` in a competition."""

from functools import partial
from math import inf
from urllib.parse import urlsplit

from zarathustra.chain.deployments.addresses import format_address
from zarathustra.cli.context import Steps, wrap
from zarathustra.cli.contributor.free_entry import print_subscription
from zarathustra.cli.contributor.notices import INDENT, print_notice
from zarathustra.cli.contributor.session import GO_ON
from zarathustra.core.competition import Stage
from zarathustra.core.errors import Retry
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Scores
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.relaying.pay import describe_luck_obstacle
from zarathustra.sdk.competitions.entrant.entering import Entrant
from zarathustra.sdk.competitions.entrant.positions import Position
from zarathustra.sdk.competitions.entrant.registration import EntryOptions, Registered, enter_competition
from zarathustra.sdk.competitions.leaderboards import describe_placement
from zarathustra.sdk.competitions.prizes import PrizeTerms, fetch_prize_terms
from zarathustra.sdk.competitions.score_values import add_values
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.submissions.retrying import Notice, retry
from zarathustra.sdk.submissions.tickets import TicketFolder


async def register_model(
    client: Client,
    tickets: TicketFolder,
    project_id: ProjectId,
    parameters: bytes,
    steps: Steps,
    options: EntryOptions | None = None,
) -> None:
    """Register a model in a competition, and print its CID, its ticket file, the prize, the bond and its place."""
    options = options or EntryOptions()
    entry = await enter_competition(client, tickets, project_id, parameters, options, partial(print_notice, steps))
    ticket, path = entry.ticket, tickets.path / entry.ticket.name
    steps.note(parameters_cid=ticket.parameters_cid, counts=entry.counts, ticket=str(path))
    terms = await fetch_prize_terms(client.reader, project_id)
    details = Steps(as_json=steps.as_json or not terms.project.max_reward)  # a class has these only in its JSON
    details.add("entry", ticket.parameters_cid)
    if not entry.counts:
        steps.add("counts", "no; your other entries do")
    details.add("ticket", path)
    details.add("prize", wrap(terms.describe(), indent=INDENT))
    _print_cost(details, entry, terms)
    if entry.holders:
        text = " and ".join(urlsplit(url).netloc for url in entry.holders)
        details.add("left with", wrap(text, indent=INDENT), relayers=entry.holders)
    steps.note(**details.document)
    if entry.holders and entry.pay_to and terms.project.max_reward:
        steps.add("prize goes to", format_address(entry.pay_to), pay_to=entry.pay_to)
    if entry.placement is not None:
        text = describe_placement(entry.placement, terms.measure)
        steps.add("leaderboard", wrap(text, indent=INDENT), leaderboard=add_values(entry.placement, terms.measure))
        if estimate := terms.estimate_pay(entry.placement):
            steps.add("estimate", wrap(estimate, indent=INDENT), estimate=estimate)
    if entry.subscribed is not None:
        print_subscription(steps, options.contact or "", entry.subscribed)


def _print_cost(steps: Steps, entry: Registered, terms: PrizeTerms) -> None:
    bond, has_prize = terms.project.bond, terms.project.max_reward > 0
    if entry.relayer:
        loan = " and lends you the bond" if has_prize and entry.has_lender else ""
        text = f"none: a relayer pays the gas{loan}"
        steps.add("cost", wrap(text, indent=INDENT), relayer=entry.relayer, bond=bond)
    if has_prize and not entry.has_lender:
        steps.add("bond", f"none now; {terms.token.format(bond)} if you claim a win later", bond=bond)


async def compete(
    client: Client,
    tickets: TicketFolder,
    project_id: ProjectId,
    steps: Steps,
    wait: float | None,
    max_extensions: int | None = None,
) -> None:
    """Advance the account's entries in one competition, such as by claiming the prize, and print each new stage.

    This blocks as long as leaving could cost the account its bond. If `wait` is given, this blocks until the outcome is
    final, for at most `wait` seconds.
    """
    seconds, notify = inf if wait is None else wait, partial(print_notice, steps)
    terms = await retry(lambda: fetch_prize_terms(client.reader, project_id), notify, seconds=seconds)
    printer = _StagePrinter(steps, terms)
    entrant = Entrant(client, tickets, project_id, printer.tell, notify=notify, max_extensions=max_extensions)
    position = await entrant.resume(until_final=wait is not None, seconds=seconds)
    if wait is not None and not position.stage.is_final:
        message = f"the competition is not over; continue with `{GO_ON} --wait`"
        raise Retry(Reason.STILL_RUNNING, message, project_id=project_id, stage=position.stage.value)


class _StagePrinter:
    """Prints each new stage of a competition entry, and a warning when a network outage begins."""

    def __init__(self, steps: Steps, terms: PrizeTerms) -> None:
        self._steps = steps
        self._terms = terms
        self._status = ""
        self._scores: Scores | None = None
        self._outage: Reason | None = None

    def tell(self, news: Position | Retry) -> None:
        if isinstance(news, Retry):
            if news.reason is not self._outage:
                print_notice(self._steps, Notice("retrying", str(news), is_warning=True))
            self._outage = news.reason
        elif news.status != self._status:
            self._status, self._outage = news.status, None
            self._print(news)

    def _print(self, position: Position) -> None:
        steps, scores = self._steps, position.scores
        if scores is not None and scores.code is Code.VALID and scores != self._scores:
            self._scores = scores
            self._print_scores(scores)
        can_win = not (position.stage.is_final or position.competition.phase.is_over)
        if position.reward and position.reward != steps.document.get("reward") and can_win:
            steps.add("it earns", f"{self._terms.token.format(position.reward)} if it wins", reward=position.reward)
        if position.reward and (position.stage is Stage.WON or not position.stage.is_final):
            steps.note(reward=position.reward)
        steps.note(project_id=position.project_id, claim=position.number or None, competition=position.competition)
        name = position.stage.value.replace("_", " ")
        steps.add(name, wrap(position.status, indent=INDENT), stage=position.stage.value, explanation=position.status)

    def _print_scores(self, scores: Scores) -> None:
        steps, measure, gain = self._steps, self._terms.measure, scores.gain_lower_bound
        steps.add("baseline", measure.format_score(scores.champion_score))
        steps.add("your entry", measure.format_score(scores.challenger_score))
        facts = {"champion_score": scores.champion_score, "challenger_score": scores.challenger_score}
        steps.note(**add_values(facts, measure))
        min_gain = self._terms.project.min_gain
        needed = f"; a win needs {measure.format_gain(min_gain)}" if min_gain > 1 else ""
        if needed and measure.is_plain_gain and not measure.is_rescaled:
            needed += f", which is {measure.format_score(scores.champion_score + min_gain)}"
        label = "gain" if measure.is_plain_gain else "proven gain"
        steps.add(label, measure.format_gain(gain) + needed, gain_lower_bound=gain)
        if obstacle := describe_luck_obstacle(self._terms.prize, scores):
            steps.add("no prize", wrap(obstacle, indent=INDENT), obstacle=obstacle)
