"""The steps and output of `submission submit` and `submission resume` in a competition."""

from functools import partial
from math import inf

from zarathustra.chain.stored import StoredProject
from zarathustra.cli.context import Steps, wrap
from zarathustra.cli.contributor.notices import INDENT, print_notice
from zarathustra.cli.contributor.session import GO_ON
from zarathustra.core.entrant import Stage
from zarathustra.core.errors import Retry
from zarathustra.core.formatting.amounts import format_payment
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.formats.measures import Measure
from zarathustra.sdk.competitions.entering import Entrant, Position, register
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.projects.scoring import fetch_measure
from zarathustra.sdk.submissions.retrying import Notice, retry
from zarathustra.sdk.submissions.tickets import TicketFolder


async def register_model(
    client: Client, tickets: TicketFolder, project_id: ProjectId, parameters: bytes, steps: Steps
) -> None:
    """Register a model in a competition, and print its CID, its ticket file and the bond for claiming the prize."""
    ticket = await register(client, tickets, project_id, parameters)
    path = tickets.path / ticket.name
    steps.add("model", ticket.parameters_cid, parameters_cid=ticket.parameters_cid)
    steps.add("ticket", path, ticket=str(path))
    project = await client.reader.market.fetch_stored_project(project_id)
    bond = format_payment(project.token, project.bond)
    steps.add("bond", f"none now; {bond} if you claim a win later", bond=project.bond)


async def compete(
    client: Client, tickets: TicketFolder, project_id: ProjectId, steps: Steps, wait: float | None
) -> None:
    """Advance the account's entries in one competition, such as by claiming the prize, and print each new stage.

    This blocks as long as leaving could cost the account its bond. If `wait` is given, this blocks until the outcome is
    final, for at most `wait` seconds.
    """
    seconds, market = inf if wait is None else wait, client.reader.market
    project = await retry(
        lambda: market.fetch_stored_project(project_id), partial(print_notice, steps), seconds=seconds
    )
    printer = _StagePrinter(steps, project, await fetch_measure(client.reader, project_id))
    entrant = Entrant(client, tickets, project_id, printer.tell)
    position = await entrant.resume(until_final=wait is not None, seconds=seconds)
    if wait is not None and not position.stage.is_final:
        message = f"the competition is not over; continue with `{GO_ON} --wait`"
        raise Retry(Reason.STILL_RUNNING, message, project_id=project_id, stage=position.stage.value)


class _StagePrinter:
    """Prints each new stage of a competition entry, and a warning when a network outage begins."""

    def __init__(self, steps: Steps, project: StoredProject, measure: Measure) -> None:
        self._steps = steps
        self._project = project
        self._measure = measure
        self._stage: Stage | None = None
        self._outage: Reason | None = None

    def tell(self, news: Position | Retry) -> None:
        if isinstance(news, Retry):
            if news.reason is not self._outage:
                print_notice(self._steps, Notice("retrying", str(news), is_warning=True))
            self._outage = news.reason
        elif news.stage is not self._stage:
            self._stage, self._outage = news.stage, None
            self._print(news)

    def _print(self, position: Position) -> None:
        steps, scores, measure = self._steps, position.scores, self._measure
        if scores is not None and scores.code is Code.VALID and "gain_lower_bound" not in steps.document:
            steps.add("baseline", measure.format_score(scores.champion_score), champion_score=scores.champion_score)
            steps.add(
                "your model", measure.format_score(scores.challenger_score), challenger_score=scores.challenger_score
            )
            proven, needed = map(measure.format_gain, (scores.gain_lower_bound, self._project.min_gain))
            steps.add("proven gain", f"{proven}; a win needs {needed}", gain_lower_bound=scores.gain_lower_bound)
        steps.note(project_id=position.project_id, claim=position.number or None, competition=position.competition)
        name = position.stage.value.replace("_", " ")
        steps.add(name, wrap(position.status, indent=INDENT), stage=position.stage.value, explanation=position.status)
