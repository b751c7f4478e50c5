"""Finds an account's open projects that a new one would duplicate, so that one model could win both.

Only published data is read, so this also holds on another machine.
"""

from collections.abc import AsyncIterator
from dataclasses import dataclass, replace

from zarathustra.chain.stored import StoredProject
from zarathustra.core.digests import terms_hash
from zarathustra.core.errors import ZarathustraError
from zarathustra.core.project import ProjectParams
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, BlockNumber, ProjectId
from zarathustra.formats.limits import MAX_EVALUATOR_BYTES
from zarathustra.formats.metadata import declare_counting
from zarathustra.formats.named_file import find_named_cid
from zarathustra.formats.score_scale import WRAPPER_HEADING, find_score_scale
from zarathustra.sdk.competitions.test_set_copies import compute_seal
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.objections import Objector
from zarathustra.sdk.projects.predecessor import is_open
from zarathustra.sdk.publishing.folders import LocalProject
from zarathustra.sdk.publishing.owner import build_params
from zarathustra.store.unixfs import compute_cid


@dataclass(frozen=True)
class Twin:
    """An open project with a new one's architecture, test and data.

    `is_identical` means that its other files and its terms are the same too, apart from its remaining time.
    """

    project_id: ProjectId
    is_identical: bool


async def find_twin(reader: Reader, owner: Address, project: LocalProject) -> Twin | None:
    """Return the owner's newest identical project, or else its newest twin, or None."""
    twins = [twin async for twin in _iter_twins(reader, owner, project)]
    return max(twins, key=lambda twin: twin.is_identical, default=None)


def object_to_twin(twin: Twin, objector: Objector) -> None:
    """Refuse to open a second project beside a twin, unless that is forced."""
    objector.object_to(
        Reason.BAD_ARGUMENT,
        f"Your project {twin.project_id} is open and has the same architecture, test and data, so one model "
        f"could win both. Add to its reward with `zarathustra project top-up {twin.project_id}`, or end it first with "
        f"`zarathustra project close {twin.project_id}` (`project.close()` in Python).",
    )


async def _iter_twins(reader: Reader, owner: Address, project: LocalProject) -> AsyncIterator[Twin]:
    owned, head = await reader.market.fetch_projects_of(owner), await reader.tasks.fetch_block_number()
    artefacts = project.artefacts
    wanted = build_params(
        project.terms,
        architecture=compute_cid(artefacts.architecture),
        parameters=compute_cid(artefacts.parameters),
        evaluator=compute_cid(artefacts.evaluator),
        metadata=compute_cid(declare_counting(artefacts.metadata) if project.test_set else artefacts.metadata),
        head=BlockNumber(0),
    )
    for project_id, stored in owned.items():
        if is_open(stored, head) and (twin := await _compare(reader, project_id, stored, project, wanted)):
            yield twin


async def _compare(
    reader: Reader, project_id: ProjectId, stored: StoredProject, project: LocalProject, wanted: ProjectParams
) -> Twin | None:
    try:
        params = (await reader.market.fetch_project(project_id)).params
    except ZarathustraError:  # the node has pruned its logs, but the contract stores a hash of the test
        is_same_test = stored.terms_hash == terms_hash(wanted) and not project.test_set
        return Twin(project_id, is_identical=False) if is_same_test else None
    if params.architecture_cid != wanted.architecture_cid:
        return None
    if params.evaluator_cid != wanted.evaluator_cid:
        if not project.spec.has_own_module or project.spec.is_competition:
            return None
        evaluator = await reader.artefacts.fetch(params.evaluator_cid, max_bytes=MAX_EVALUATOR_BYTES)
        is_same_test = _identify_test(evaluator) == _identify_test(project.artefacts.evaluator)
        return Twin(project_id, is_identical=False) if is_same_test else None
    has_same_params = params == replace(wanted, open_until=params.open_until)
    if project.test_set:
        return await _compare_competition(reader, project_id, project, has_same_params=has_same_params)
    gate = await reader.market.find_gate(project_id)
    return Twin(project_id, has_same_params and (gate.gate if gate else ZERO_ADDRESS) == project.terms.gate)


def _identify_test(evaluator: bytes) -> tuple[object, ...]:
    """Return the owner's own code, data, metric and direction.

    The wrapper does not count. Its scale and repetitions are measured, so a second creation can change them.
    """
    scale = find_score_scale(evaluator)
    if scale is None:
        return (evaluator,)
    own_code = evaluator.rsplit(WRAPPER_HEADING.encode(), 1)[0]
    return own_code, find_named_cid(evaluator), scale.name, scale.scale < 0


async def _compare_competition(
    reader: Reader, project_id: ProjectId, project: LocalProject, *, has_same_params: bool
) -> Twin | None:
    """Compare two competitions on the same training rows. `validate_unused` judges any other that is running."""
    competition, terms = await reader.holdout.fetch_competition(project_id), project.terms
    if not competition.deadline:  # it is paid for, but the command was interrupted elsewhere before it opened
        return Twin(project_id, is_identical=False)
    published = (competition.seal, competition.deadline, competition.details.guaranteed, competition.slots)
    has_same_rules = published == (
        compute_seal(project.test_set),
        terms.deadline,
        terms.guaranteed,
        terms.invited_entries,
    )
    is_identical = has_same_params and has_same_rules and not competition.phase.is_over
    return Twin(project_id, is_identical=True) if is_identical else None
