"""Finds an account's open projects that a new one would duplicate, so that one model could win both.

Only published data is read, so this also holds on another machine.
"""

from dataclasses import dataclass, replace

from zarathustra.chain.stored import StoredProject
from zarathustra.core.digests import terms_hash
from zarathustra.core.errors import Retry, ZarathustraError
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.project import ProjectParams
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, BlockNumber, ProjectId
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES, MAX_EVALUATOR_BYTES
from zarathustra.formats.metadata import declare_counting
from zarathustra.formats.named_file import find_named_cid
from zarathustra.formats.score_scale import WRAPPER_HEADING, find_score_scale
from zarathustra.formats.spec import ProjectSpec
from zarathustra.sdk.competitions.test_set_copies import compute_seal
from zarathustra.sdk.network.client import Reader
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


async def find_twins(reader: Reader, owner: Address, project: LocalProject) -> tuple[ProjectId | None, list[Finding]]:
    """Return the owner's newest identical project, if any, and objections to opening another one beside its twins.

    An identical project is recognized from the chain alone, so a lost file of another project cannot hide it.
    """
    owned, head = await reader.market.fetch_projects_of(owner), await reader.tasks.fetch_block_number()
    wanted, identical, findings = _build_wanted_params(project), None, []
    for project_id, stored in owned.items():
        if not is_open(stored, head):
            continue
        try:
            twin = await _compare(reader, project_id, stored, project, wanted)
        except ZarathustraError as error:
            if stored.terms_hash == terms_hash(wanted):  # it may be identical, and no override may pay for it again
                raise
            message = f"Your open project {project_id} could not be compared with this one: {error.explain()}."
            is_temporary = isinstance(error, Retry)
            findings.append(Finding(Rule.UNCOMPARED_PROJECT, message, reason=error.reason, is_temporary=is_temporary))
            continue
        if twin:
            findings.append(_object_to_twin(project_id))
            identical = identical or (project_id if twin.is_identical else None)
    return identical, findings


def _object_to_twin(project_id: ProjectId) -> Finding:
    return Finding(
        Rule.SECOND_PROJECT,
        f"Your project {project_id} is open and has the same architecture, test and data, so one model could win both.",
        f"Add to its reward with `zarathustra project top-up {project_id}`, or end it first with "
        f"`zarathustra project close {project_id}` (`project.close()` in Python).",
        reason=Reason.BAD_ARGUMENT,
    )


def _build_wanted_params(project: LocalProject) -> ProjectParams:
    artefacts = project.artefacts
    return build_params(
        project.terms,
        architecture=compute_cid(artefacts.architecture),
        parameters=compute_cid(artefacts.parameters),
        evaluator=compute_cid(artefacts.evaluator),
        metadata=compute_cid(declare_counting(artefacts.metadata) if project.test_set else artefacts.metadata),
        head=BlockNumber(0),
    )


async def _compare(
    reader: Reader, project_id: ProjectId, stored: StoredProject, project: LocalProject, wanted: ProjectParams
) -> Twin | None:
    try:
        params = (await reader.market.fetch_project(project_id)).params
    except ZarathustraError:  # the node has pruned its logs, but the contract stores a hash of the test
        is_same_test = stored.terms_hash == terms_hash(wanted) and not project.test_set
        return Twin(project_id, is_identical=False) if is_same_test else None
    is_same_architecture = params.architecture_cid == wanted.architecture_cid
    if not is_same_architecture or params.evaluator_cid != wanted.evaluator_cid:
        if not project.spec.has_own_model or project.spec.is_competition:
            return None
        if not is_same_architecture and not await _is_in_other_format(reader, params, project.spec):
            return None
        evaluator = await reader.artefacts.fetch(params.evaluator_cid, max_bytes=MAX_EVALUATOR_BYTES)
        is_same_test = _identify_test(evaluator) == _identify_test(project.artefacts.evaluator)
        return Twin(project_id, is_identical=False) if is_same_test else None
    has_same_params = params == replace(wanted, open_until=params.open_until)
    if project.test_set:
        return await _compare_competition(reader, project_id, project, has_same_params=has_same_params)
    gate = await reader.market.find_gate(project_id)
    return Twin(project_id, has_same_params and (gate.gate if gate else ZERO_ADDRESS) == project.terms.gate)


async def _is_in_other_format(reader: Reader, params: ProjectParams, spec: ProjectSpec) -> bool:
    """Return whether a published project has the same module, stored as `architecture/4` instead of `/5` or vice versa.

    Its CIDs and its nodes' ids differ then.
    """
    raw = await reader.artefacts.fetch(params.architecture_cid, max_bytes=MAX_ARCHITECTURE_BYTES)
    published = ProjectSpec(architecture=raw)
    if not published.has_own_module:
        return False
    theirs, ours = published.fixed_architecture, spec.fixed_architecture
    has_same_ops = [node.op for node in theirs.nodes] == [node.op for node in ours.nodes]
    return theirs.has_compact_base != ours.has_compact_base and theirs.weights == ours.weights and has_same_ops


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
