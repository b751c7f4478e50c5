"""Reads a data set's class names, and checks that all its parts number the classes in the same way."""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Any

from torch.utils.data import ConcatDataset, Subset

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason


def find_class_names(data: Any, column: str) -> Sequence[str]:
    """Return the class names that a data set of Hugging Face or torchvision knows, in the order of their numbers."""
    if isinstance(data, Subset):
        return find_class_names(data.dataset, column)
    if isinstance(data, ConcatDataset):
        first, *others = (find_class_names(part, column) for part in data.datasets)
        for other in others:
            require_same_numbers(first, other, "a later part of a ConcatDataset")
        return first
    if isinstance(features := getattr(data, "features", None), dict):
        feature = features.get(column)
        names = getattr(getattr(feature, "feature", feature), "names", None)  # a row may have a list of labels
    else:
        names = getattr(data, "classes", None)
        if isinstance(names, list) and not _keeps_numbers(getattr(data, "target_transform", None), len(names)):
            return ()
    return [str(name) for name in names] if isinstance(names, list) else ()


def _keeps_numbers(transform: Any, classes: int) -> bool:
    """Return whether torchvision's `target_transform` leaves each class its number, as `torch.tensor` does."""
    with suppress(Exception):  # the owner's function may raise anything
        return transform is None or all(int(transform(number)) == number for number in range(classes))
    return False


def require_same_classes(training: Any, other: Any, columns: Iterable[str], subject: str) -> None:
    """Raise Invalid(BAD_DATA) if a column's numbers stand for other classes than in the training rows."""
    for column in columns:
        require_same_numbers(find_class_names(training, column), find_class_names(other, column), subject)


def require_same_numbers(expected: Sequence[str], other: Sequence[str], subject: str) -> None:
    """Raise Invalid(BAD_DATA) if a class has another number than expected. Another name for a number is allowed."""
    numbers, numbered_names = {name: number for number, name in enumerate(expected)}, set(enumerate(expected))
    for number, name in enumerate(other):
        if name in numbers and (number, name) not in numbered_names:  # two classes may share a name
            raise Invalid(
                Reason.BAD_DATA,
                f"the class {name!r} is number {numbers[name]}, but {number} in {subject}. Number the classes "
                "alike, with Hugging Face's `align_labels_with_mapping` or torchvision's `target_transform`",
            )
