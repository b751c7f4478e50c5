"""Turns the manifests of all projects into the set of files to keep. Pure, so that it can run in a thread."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from services.gateway.files.manifests import Manifest
from zarathustra.core.retention import Bundle, Priority, Tier, plan_storage
from zarathustra.core.types import BlockNumber, ProjectId
from zarathustra.store.cid import BlockId


@dataclass(frozen=True)
class Applicant:
    """A project that competes for space.

    Attributes:
        fee: Its evaluation fee, as a multiple of the minimum fee.
        admitted: The files with which a competition was admitted. They are never evicted before its end.
        overdraft: The bytes by which it may exceed the active budget, because this gateway accepted its upload.
        queue_overdraft: The same for its pending models, whose contributors may have left after their offers.
    """

    project_id: ProjectId
    manifest: Manifest
    fee: float
    admitted: Collection[BlockId] = ()
    overdraft: int = 0
    queue_overdraft: int = 0


@dataclass(frozen=True)
class Layout:
    """What the store should hold and serve.

    Attributes:
        kept: The files to keep, most important first, each with one project that needs it.
        admitted: For each competition, the files that stay until its end.
        named: All files that the chain names, directly or not, with the projects that name them.
        urgent: The files that open tasks need, with the projects of those tasks.
        finished: The files that only finished projects name. No deadline depends on them.
        promised: The bytes of the active budget that admitted competitions hold or reserve.
        needed: The bytes of the active budget that those, other unfinished projects and pending models take.
    """

    kept: Mapping[BlockId, ProjectId] = field(default_factory=dict)
    admitted: Mapping[ProjectId, Collection[BlockId]] = field(default_factory=dict)
    named: Mapping[BlockId, Sequence[ProjectId]] = field(default_factory=dict)
    urgent: Mapping[BlockId, Sequence[ProjectId]] = field(default_factory=dict)
    finished: Collection[BlockId] = ()
    promised: int = 0
    needed: int = 0
    used: Mapping[Tier, int] = field(default_factory=lambda: dict.fromkeys(Tier, 0))
    projects: Mapping[Tier, int] = field(default_factory=lambda: dict.fromkeys(Tier, 0))


def plan_layout(applicants: Sequence[Applicant], head: BlockNumber, budgets: Mapping[Tier, int]) -> Layout:
    """Decide which files to keep and to serve at block `head`."""
    plan = plan_storage([bundle for applicant in applicants for bundle in _list_bundles(applicant, head)], budgets)
    kept, admitted = dict[BlockId, ProjectId](), defaultdict[ProjectId, set[BlockId]](set)
    projects: dict[Tier, set[ProjectId]] = {tier: set() for tier in Tier}
    promised = needed = 0
    for bundle, tier in plan.kept.items():
        added = bundle.reserved + sum(size for root, size in bundle.sizes.items() if root not in kept)
        if tier is Tier.ACTIVE and bundle.priority <= Priority.NEEDED:
            needed += added
        if tier is Tier.ACTIVE and bundle.priority <= Priority.COMPETITION:
            admitted[bundle.project_id].update(root for root, size in bundle.sizes.items() if size)
            promised += added
        for root in bundle.sizes:
            kept.setdefault(root, bundle.project_id)
        projects[tier].add(bundle.project_id)
    named = _index((one.project_id, one.manifest.roots) for one in applicants)
    urgent = _index((one.project_id, _list_task_files(one.manifest, head)) for one in applicants)
    active = {one.project_id for one in applicants if Tier.ACTIVE in one.manifest.history.list_tiers(head)}
    finished = {root for root, ids in named.items() if active.isdisjoint(ids)}
    counts = {tier: len(ids) for tier, ids in projects.items()}
    return Layout(kept, dict(admitted), named, urgent, finished, promised, needed, plan.used, counts)


def _list_bundles(applicant: Applicant, head: BlockNumber) -> Iterator[Bundle[BlockId]]:
    """Split a project into bundles. Submitted models are separate, or a huge one could get its project evicted."""
    manifest, history = applicant.manifest, applicant.manifest.history
    tiers, pending = history.list_tiers(head), history.list_pending(head)
    results = {*manifest.test_set, *manifest.list_files(history.archived)}.difference(manifest.owners)
    is_competing = history.is_competition and Tier.ACTIVE in tiers
    reserved = manifest.max_test_set_bytes if is_competing and not history.test_set else 0
    main = partial(Bundle, applicant.project_id, tiers=tiers, fees=applicant.fee * max(history.verdicts, bool(pending)))
    single = partial(Bundle, applicant.project_id, tiers=tuple(Tier), fees=applicant.fee)
    # Entrants reveal their models because the check has shown that operators hold these, whatever the budgets.
    promised = {*applicant.admitted, *(manifest.inputs if history.has_check else ())}
    if is_competing and promised:
        admitted = [root for root in manifest.owners if root in promised]
        entered = manifest.list_files(index for index in pending if index)
        yield main(manifest.get_sizes([*admitted, *results, *entered]), reserved=reserved, priority=Priority.GUARANTEED)
        if added := [root for root in manifest.owners if root not in promised]:
            yield main(manifest.get_sizes(added), overdraft=applicant.overdraft, priority=Priority.COMPETITION)
    else:
        sizes = manifest.get_sizes([*manifest.owners, *results])
        if is_competing:
            yield main(sizes, reserved=reserved, overdraft=applicant.overdraft, priority=Priority.COMPETITION)
        else:
            yield main(
                sizes, priority=Priority.NEEDED if Tier.ACTIVE in tiers or history.has_winner else Priority.OPTIONAL
            )
        for index in filter(None, pending):
            yield single(manifest.get_sizes(manifest.models[index]), overdraft=applicant.queue_overdraft)
    fallbacks = history.earlier_champions if Tier.ACTIVE in tiers else []
    for age, index in enumerate(fallbacks, start=1):
        # Older ones count less, so that one project's long history cannot displace the latest champions of others.
        sizes = manifest.get_sizes(manifest.models[index])
        yield single(sizes, fees=applicant.fee / age, priority=Priority.FALLBACK)
    for index in history.list_recent(head):
        yield single(manifest.get_sizes(manifest.models[index]), priority=Priority.OPTIONAL)


def _list_task_files(manifest: Manifest, head: BlockNumber) -> Collection[BlockId]:
    """Return the files of a project's open task. Offers behind it have none, so its deadline must not affect them."""
    history = manifest.history
    pending = history.list_pending(head)
    if not pending:
        return ()
    return {*manifest.owners, *manifest.test_set, *manifest.list_files([min(pending), *history.archived])}


def _index(files: Iterable[tuple[ProjectId, Collection[BlockId]]]) -> dict[BlockId, list[ProjectId]]:
    projects: dict[BlockId, list[ProjectId]] = {}
    for project_id, roots in files:
        for root in roots:
            projects.setdefault(root, []).append(project_id)
    return projects
