"""Decides which files a denylist removes from the gateway, and which must stay because a bond depends on them."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from services.gateway.files.manifests import Manifest
from zarathustra.core.types import BlockNumber, ProjectId
from zarathustra.runtime.denylist import Denylist
from zarathustra.store.cid import BlockId
from zarathustra.store.node import find_block_id


@dataclass(frozen=True)
class Takedown:
    """The effect of a denylist.

    Attributes:
        listed: The files on the list, and those that only listed projects name. None is ever reported as absent.
        removed: The listed files that are neither served, fetched nor kept. The others wait for a project's end.
    """

    listed: frozenset[BlockId] = frozenset()
    removed: frozenset[BlockId] = frozenset()


def plan_takedown(denylist: Denylist, manifests: Mapping[ProjectId, Manifest], head: BlockNumber) -> Takedown:
    """Apply a denylist at block `head`. Anybody can link to an honest project's files, so shared files are spared."""
    if not (denylist.projects or denylist.files):
        return Takedown()
    of_listed, of_others, needed = set[BlockId](), set[BlockId](), set[BlockId]()
    for project_id, manifest in manifests.items():
        (of_listed if project_id in denylist.projects else of_others).update(manifest.roots)
        needed.update(_list_bonded_files(manifest, head))
    listed = denylist.files | (of_listed - of_others)
    return Takedown(listed, listed - needed)


def _list_bonded_files(manifest: Manifest, head: BlockNumber) -> Collection[BlockId]:
    """Return the files without which somebody could forfeit a bond or a guaranteed prize.

    A competition's claim loses its bond unless it gets a verdict. Any other submission is refunded without one, so it
    only has to be uploaded, revealed, and not found absent.
    """
    history = manifest.history
    if history.ended_at is not None or not history.verdicts:  # nobody can submit before the baseline's verdict
        return ()
    pending = manifest.list_files(history.list_pending(head))
    if history.is_competition:
        return [*pending, *manifest.inputs, *manifest.test_set, *manifest.list_files(history.archived)]
    definition = map(find_block_id, (history.params.architecture_cid, history.params.evaluator_cid))
    return [*pending, *filter(None, definition)]
