"""Reads a data set's class names, and checks that all its parts number the classes in the same way."""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Any

from torch.utils.data import ConcatDataset, Subset

from zarathustra.converters.attribute_dicts import get_setting
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.metrics import Metric
from zarathustra.formats.metrics.positions import is_entity_tag


def infer_class_names(
    names: Sequence[str], data: Any, module: Any, metric: Metric, count: int, *, has_positions: bool
) -> Sequence[str]:
    """Return the target's `names`, or else those of the module's config, or of the tags that the labels came from."""
    if len(names) == count or (names and not has_positions):  # the names of images need not be those of their pixels
        return names
    return _find_config_names(module, count) or (_find_entity_tags(data, count) if metric.needs_entity_tags else ())


def _find_config_names(module: Any, count: int) -> Sequence[str]:
    """Return a transformers model's `config.id2label`, unless that has its default names or not `count` classes."""
    labels = get_setting(module, "id2label")
    names = {str(number): str(name) for number, name in labels.items()} if isinstance(labels, dict) else {}
    numbers = [str(number) for number in range(count)]
    if names.keys() != set(numbers) or all(names[number] == f"LABEL_{number}" for number in numbers):
        return ()
    return [names[number] for number in numbers]


def _find_entity_tags(data: Any, count: int) -> Sequence[str]:
    """Return the only list of `count` IOB tags among all columns. Aligned labels lack the names of `ner_tags`."""
    while isinstance(data, Subset):
        data = data.dataset
    features = getattr(data, "features", None)
    lists = {tuple(find_class_names(data, column)) for column in features} if isinstance(features, dict) else set()
    fitting = [names for names in lists if len(names) == count and all(map(is_entity_tag, names))]
    return fitting[0] if len(fitting) == 1 else ()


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
