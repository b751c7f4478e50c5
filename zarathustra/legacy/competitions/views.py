"""Stand-ins for the views that the `Holdout` contracts of 0.3.0 and 0.4.0 lack."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Final

from zarathustra.chain.contract_releases import Release
from zarathustra.core.competition import TaskKind
from zarathustra.core.types import ZERO_ADDRESS, ProjectId

if TYPE_CHECKING:
    from zarathustra.chain.holdout import HoldoutReader

_CONSTANT_RESULTS: Final[dict[str, tuple[object, ...]]] = {
    "accountOf": (ZERO_ADDRESS,),
    "choiceOf": ((), 0),
    "needsBond": (False,),
    "taskKindOf": (TaskKind.OTHER,),
}


def lacks_view(release: Release, function: str) -> bool:
    """Return whether a view was added to `Holdout` after a release."""
    return (
        (function in ("detailsOf", "payerOf", "rules", "taskKindOf") and not release.has_guarantees)
        or (function in ("claimOf", "needsBond", "payeeOf") and not release.has_payer_claims)
        or (function in ("accountOf", "choiceOf", "slotsOf") and not release.has_invitations)
    )


async def emulate_view(
    reader: "HoldoutReader", project_id: ProjectId, function: str, arguments: Sequence[Any]
) -> tuple[object, ...]:
    """Return the decoded results that a missing view would have. `arguments` are those after the project."""
    match function, *arguments:
        case "claimOf", _, _, _:  # an entry has at most one claim
            author, commitment, payer = arguments
            number = (await reader.fetch_entry(project_id, author, commitment)).number
            return (number if number and (await reader.fetch_claim(project_id, number)).payer == payer else 0,)
        case "payerOf", number:
            return ((await reader.fetch_claim(project_id, number)).author,)
        case "payeeOf", author:
            return author, 0
    return _CONSTANT_RESULTS[function]
