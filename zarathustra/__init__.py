"""Zarathustra: a marketplace that pays for provably better machine-learning models.

    import zarathustra

    account = zarathustra.Zarathustra.from_profile()
    zarathustra.create_competition("diamonds", "diamonds.csv", target="price", deadline="30d")
    project = account.publish("diamonds")

The names in `__all__` are the public API; `docs/reference/api.md` describes them. Each is imported when it is first
used, because services and commands import this package too and need none of them.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from zarathustra.moved import keep_old_names

if TYPE_CHECKING:
    from zarathustra.core.competition import Competition, Phase
    from zarathustra.core.entrant import Stage
    from zarathustra.core.errors import Invalid, Retry, ZarathustraError
    from zarathustra.core.facts.timeline import Step
    from zarathustra.core.outcomes import Outcome
    from zarathustra.core.reasons import Reason
    from zarathustra.core.texts.amounts import format_ether
    from zarathustra.kit.measures import Measure
    from zarathustra.sdk.arrays import encode_data_set
    from zarathustra.sdk.contributing.competing import Position
    from zarathustra.sdk.creating.drafts import Draft, Estimate
    from zarathustra.sdk.facade.account import Zarathustra
    from zarathustra.sdk.facade.authoring import check_project, create_competition
    from zarathustra.sdk.facade.projects import ProjectHandle
    from zarathustra.sdk.facade.submissions import SubmissionHandle
    from zarathustra.sdk.inference.loading import load_predictor
    from zarathustra.sdk.inference.predictor import Predictions, Predictor
    from zarathustra.sdk.models import encode_model
    from zarathustra.sdk.owning.check_report import CheckReport
    from zarathustra.sdk.reading.submissions import Progress
    from zarathustra.sdk.trying.open_folder import OpenFolder
    from zarathustra.sdk.trying.trials import Trial

__all__ = [
    "CheckReport",
    "Competition",
    "Draft",
    "Estimate",
    "Invalid",
    "Measure",
    "OpenFolder",
    "Outcome",
    "Phase",
    "Position",
    "Predictions",
    "Predictor",
    "Progress",
    "ProjectHandle",
    "Reason",
    "Retry",
    "Stage",
    "Step",
    "SubmissionHandle",
    "Trial",
    "Zarathustra",
    "ZarathustraError",
    "check_project",
    "create_competition",
    "encode_data_set",
    "encode_model",
    "format_ether",
    "load_predictor",
]

_MODULES: Final = {
    "CheckReport": "zarathustra.sdk.owning.check_report",
    "Competition": "zarathustra.core.competition",
    "Draft": "zarathustra.sdk.creating.drafts",
    "Estimate": "zarathustra.sdk.creating.drafts",
    "Invalid": "zarathustra.core.errors",
    "Measure": "zarathustra.kit.measures",
    "OpenFolder": "zarathustra.sdk.trying.open_folder",
    "Outcome": "zarathustra.core.outcomes",
    "Phase": "zarathustra.core.competition",
    "Position": "zarathustra.sdk.contributing.competing",
    "Predictions": "zarathustra.sdk.inference.predictor",
    "Predictor": "zarathustra.sdk.inference.predictor",
    "Progress": "zarathustra.sdk.reading.submissions",
    "ProjectHandle": "zarathustra.sdk.facade.projects",
    "Reason": "zarathustra.core.reasons",
    "Retry": "zarathustra.core.errors",
    "Stage": "zarathustra.core.entrant",
    "Step": "zarathustra.core.facts.timeline",
    "SubmissionHandle": "zarathustra.sdk.facade.submissions",
    "Trial": "zarathustra.sdk.trying.trials",
    "Zarathustra": "zarathustra.sdk.facade.account",
    "ZarathustraError": "zarathustra.core.errors",
    "check_project": "zarathustra.sdk.facade.authoring",
    "create_competition": "zarathustra.sdk.facade.authoring",
    "encode_data_set": "zarathustra.sdk.arrays",
    "encode_model": "zarathustra.sdk.models",
    "format_ether": "zarathustra.core.texts.amounts",
    "load_predictor": "zarathustra.sdk.inference.loading",
}

keep_old_names()

if not TYPE_CHECKING:  # or type checkers would accept any name

    def __getattr__(name: str) -> Any:
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(_MODULES[name]), name)


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
