"""An entrant's registered models on this machine, and their scores on the released test set."""

from collections.abc import Sequence
from pathlib import Path
from typing import Final

from zarathustra.core.competition import Competition
from zarathustra.core.errors import Invalid
from zarathustra.core.keccak import keccak
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Scores
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid, ProjectId
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.sdk.competitions.test_set_copies import LocalTestSetStore
from zarathustra.sdk.evaluation.holdout import score_as_operators
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.download import fetch_referenced_file, fetch_spec
from zarathustra.sdk.projects.scoring import fetch_test_set
from zarathustra.sdk.submissions.contributor import read_saved_parameters
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder

TEST_SETS: Final = "test-sets"  # subfolder of the ticket folder


class LocalModels:
    """The model files beside an account's tickets in one competition. Each model is scored only once."""

    def __init__(self, reader: Reader, folder: TicketFolder, project_id: ProjectId) -> None:
        self._reader = reader
        self._folder = folder
        self._project_id = project_id
        self._test_sets = LocalTestSetStore(folder.path / TEST_SETS)
        self._scores: dict[tuple[bytes, Cid], Scores] = {}  # by test set and model
        self._intact: dict[Ticket, tuple[tuple[int, int], bool]] = {}  # with the size and time of the checked file

    def has_model(self, ticket: Ticket) -> bool:
        """Return whether a ticket's model is on disk and intact. The file is hashed again only if it has changed."""
        path = self._folder.find_parameters(ticket)
        try:
            if path is None:
                return False
            status = path.stat()
        except OSError:
            return False
        version = status.st_size, status.st_mtime_ns
        if ticket not in self._intact or self._intact[ticket][0] != version:
            self._intact[ticket] = version, is_intact(ticket, path)
        return self._intact[ticket][1]

    def read_model(self, ticket: Ticket) -> bytes:
        """Return a ticket's model. Raises Invalid(BAD_TICKET) if it is missing or damaged."""
        path = self._folder.find_parameters(ticket)
        if path is None:
            raise build_missing_model_error(ticket)
        return read_saved_parameters(ticket, path)

    async def find_best(self, competition: Competition, tickets: Sequence[Ticket]) -> tuple[Ticket, Scores] | None:
        """Return the ticket with the largest gain and its scores, or None if no ticket has its model.

        Of equal models, the first one wins. Raises Invalid if the owner's test set or baseline is unusable.
        """
        usable = [ticket for ticket in tickets if self.has_model(ticket)]
        if new := [ticket for ticket in usable if self.get_scores(competition, ticket) is None]:
            await self._score(competition, new)
        pairs = [(ticket, self._scores[competition.data, ticket.parameters_cid]) for ticket in usable]
        return max(pairs, key=lambda pair: (pair[1].code is Code.VALID, pair[1].gain_lower_bound), default=None)

    def get_scores(self, competition: Competition, ticket: Ticket) -> Scores | None:
        """Return a model's scores if this process has computed them."""
        return self._scores.get((competition.data, ticket.parameters_cid))

    async def _score(self, competition: Competition, tickets: Sequence[Ticket]) -> None:
        models = [self.read_model(ticket) for ticket in tickets]
        baseline = await _fetch_baseline(self._reader, self._project_id)
        test_set = await self.load_test_set(competition)
        try:
            scores = await score_as_operators(baseline, test_set, models, entries=competition.details.entries)
        except Invalid as error:
            error.add_note("The host's test set or baseline is unusable, so nobody can win. You have staked nothing.")
            raise
        for ticket, one in zip(tickets, scores, strict=True):
            self._scores[competition.data, ticket.parameters_cid] = one

    async def load_test_set(self, competition: Competition) -> bytes:
        """Return the released test set. It is downloaded once, and kept in case its owner stops serving it."""
        test_set = self._test_sets.find(keccak(competition.data))
        if test_set is None:
            test_set = await fetch_test_set(self._reader, self._project_id)
            self._test_sets.keep(test_set)
        return test_set

    def has_test_set(self, competition: Competition) -> bool:
        return self._test_sets.find(keccak(competition.data)) is not None

    def forget_test_set(self, competition: Competition) -> None:
        self._test_sets.forget(keccak(competition.data))


def is_intact(ticket: Ticket, path: Path) -> bool:
    """Return whether a file holds the model that a ticket commits to."""
    try:
        read_saved_parameters(ticket, path)
    except Invalid:
        return False
    return True


def build_missing_model_error(ticket: Ticket) -> Invalid:
    message = "a registered entry is missing or damaged: submit the same file again"
    return Invalid(Reason.BAD_TICKET, message, project_id=ticket.project_id, parameters_cid=ticket.parameters_cid)


async def _fetch_baseline(reader: Reader, project_id: ProjectId) -> Artefacts:
    """Download a competition's baseline model and the files needed to score it.

    The training data is skipped because it may be large, and the metadata because it may be unavailable.
    """
    project = await reader.market.fetch_project(project_id)
    spec = await fetch_spec(reader, project_id, "architecture", "evaluator", project=project)
    baseline = await reader.artefacts.fetch(project.params.parameters_cid, max_bytes=MAX_PARAMETERS_BYTES)
    return Artefacts.from_spec(spec, baseline, base=await fetch_referenced_file(reader, spec.get_file("architecture")))
