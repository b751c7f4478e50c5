"""The differences between models, adapters and files of predictions that hosts and entrants see.

A file of predictions is stored and scored as a model, a lookup table, but no message or page says so. A text says
"entry" where it can, and otherwise takes its words from `Measure.entry` or the portal's `Project.entry`.
"""

from dataclasses import dataclass, replace
from typing import Final


@dataclass(frozen=True, kw_only=True)
class EntryTraits:
    """The words for one kind of entry, and the features that apply to it."""

    noun: str  # as in "your model"; it also names the kind's template in the portal
    unit: str  # as in "3 registered models"
    action: str  # the button that enters a competition
    file: str  # the file name in example commands
    extra: str  # the pip extra that an entrant installs, if any
    licensed: str  # the part of the winner's work that the project's licence covers
    is_runnable: bool  # whether it can predict other rows; it then has a training score, a size, a cost and an export
    # Whether `project init` scores the baseline on the test set. Its published estimates must then not reveal labels.
    is_validated_on_test_set: bool
    owes_code: bool  # whether the winner is asked to deliver its code
    packages: str = ""  # the other libraries that the training script needs


MODEL: Final = EntryTraits(  # with a fixed or an open architecture
    noun="model",
    unit="model",
    action="Register a model",
    file="model.safetensors",
    extra="train",
    licensed="model",
    is_runnable=True,
    is_validated_on_test_set=False,
    owes_code=False,
)
ADAPTER: Final = replace(  # for a pinned base
    MODEL, file="adapter", extra="evaluation,language", packages="transformers peft trl"
)
PREDICTIONS: Final = EntryTraits(
    noun="predictions",
    unit="file",
    action="Submit predictions",
    file="predictions.csv",
    extra="",
    licensed="code",
    is_runnable=False,
    is_validated_on_test_set=True,
    owes_code=True,
)
