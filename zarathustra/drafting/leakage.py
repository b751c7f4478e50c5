"""Detects target leakage: inputs from which the target can be looked up or computed. No check depends on the metric."""

import warnings
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, nullcontext
from importlib.util import find_spec
from typing import Final

import numpy as np

from zarathustra.core.formatting.sentences import join_names
from zarathustra.datasets.features import Rows, take_rows
from zarathustra.datasets.splits import Split
from zarathustra.datasets.tables.columns import encode_texts
from zarathustra.drafting.baselines.problem import sample_rows
from zarathustra.formats.preprocessing import Array, Columns

MIN_ROWS, FORMULA_ROWS, LOOKUP_ROWS = 80, 2_000, 10_000
MIN_MISTAKES: Final = 20  # that guessing must make, or a perfect result could be luck
MAX_COLUMNS: Final = 200  # that are searched for a formula: those that correlate most with the target
MAX_TERMS, MAX_THRESHOLD_TERMS = 16, 3
MAX_CLASSES: Final = 10  # the largest ones, between which thresholds are searched
MAX_FORMULAS: Final = 3
MAX_TARGETS: Final = 8
MAX_ERROR, MAX_MISTAKES = 0.015, 0.04  # for numbers and for classes, relative to guessing
FITTED_SHARE: Final = 0.9  # of the rows; the others may have typos
MAX_LOGARITHM: Final = 30  # a larger target is not the logarithm of a sum


def warn_about_leakage(
    inputs: Columns,
    targets: Columns,
    split: Split,
    *,
    has_classes: bool,
    remedy: str = "remove it with `drop` (--drop). If it will be known, name it in `keep` (--keep)",
    is_meant: Callable[..., bool] = lambda *_: False,
) -> list[str]:
    """Return a warning for each set of a table's inputs that gives a target away, unless `is_meant(*names)`."""
    known, hidden = (sample_rows(one, LOOKUP_ROWS) for one in (split.public, split.hidden))
    rows, found = np.append(known, hidden), []
    columns = {name: _to_numbers(values[rows]) for name, values in inputs.items() if values.ndim == 1}
    for target in list(targets)[:MAX_TARGETS]:
        labels = _to_numbers(targets[target][rows])
        copies = [name for name, one in columns.items() if _is_lookup(one, labels, len(known), has_classes=has_classes)]
        others = {name: values for name, values in columns.items() if name not in copies}
        unmeant = [name for name in copies if not is_meant(name)]
        formulas = [names for names in find_formulas(others, labels, has_classes=has_classes) if not is_meant(*names)]
        sources = [join_names(unmeant, "or")] if unmeant else []
        sources += [join_names(names, limit=MAX_TERMS) for names in formulas]
        found += [
            f"The target {target!r} follows almost exactly from {source}, so an entry can win without learning "
            f"anything. An input that will not be known when you predict is a leak: {remedy}."
            for source in sources
        ]
    return found


def find_formulas(inputs: Columns, labels: Array, *, has_classes: bool) -> list[list[str]]:
    """Return sets of inputs whose weighted sum, product or ratio is the label, or decides the class by thresholds."""
    rows = _choose_rows(labels)
    columns, found = {name: _to_numbers(one) for name, one in take_rows(inputs, rows).items()}, list[list[str]]()
    with _use_one_thread(), warnings.catch_warnings(action="ignore"), np.errstate(all="ignore"):
        while columns and len(found) < MAX_FORMULAS:
            formulas = _iter_formulas(np.column_stack(list(columns.values())), labels[rows], has_classes=has_classes)
            if (terms := next(formulas, None)) is None:
                break
            found.append([name for position, name in enumerate(columns) if position in terms])
            columns = {name: values for name, values in columns.items() if name not in found[-1]}
    return found


def _use_one_thread() -> AbstractContextManager[object]:
    if not _has_scikit_learn():
        return nullcontext()
    import sklearn.linear_model  # noqa: F401  (the limit applies only to libraries that are loaded)
    from threadpoolctl import threadpool_limits

    limit: AbstractContextManager[object] = threadpool_limits(1)
    return limit


def _has_scikit_learn() -> bool:
    """Return whether thresholds can be searched. The owner of a torch module need not install the extra `data`."""
    return find_spec("sklearn") is not None


def _to_numbers(values: Array) -> Array:
    return np.asarray(encode_texts(values)[0] if values.dtype == object else values, np.float64)


def _is_lookup(values: Array, labels: Array, known: int, *, has_classes: bool) -> bool:
    """Return whether the hidden rows have the label of their neighbour among the first `known` rows, by one input."""
    order, wanted = np.argsort(values[:known], kind="stable"), labels[known:]  # NaN is sorted last, as one value
    first, end = np.searchsorted(values[order], values[known:]), np.searchsorted(values[order], values[known:], "right")
    random = np.random.default_rng(0)
    neighbours = order[random.integers(first, np.maximum(end, first + 1)).clip(max=known - 1)]
    guesses = np.stack([labels[neighbours], random.permutation(wanted)])
    mistakes, by_chance = (guesses != wanted).sum(axis=1)
    if has_classes or by_chance < MIN_MISTAKES:
        return bool(by_chance >= MIN_MISTAKES and mistakes <= MAX_MISTAKES * by_chance)
    ordered = np.unique(wanted)  # errors are measured in ranks, so that outliers do not matter
    error, by_chance = np.abs(np.searchsorted(ordered, guesses) - np.searchsorted(ordered, wanted)).sum(axis=1)
    return bool(error <= MAX_ERROR * by_chance)


def _choose_rows(labels: Array) -> Rows:
    """Sample labelled rows, of which the most frequent label has about half at most. A constant would fit otherwise."""
    values, counts = np.unique(labels[np.isfinite(labels)], return_counts=True)
    is_usual = np.isin(labels, values[np.argsort(counts)[-1:]])
    others = np.flatnonzero(np.isfinite(labels) & ~is_usual)
    usual = sample_rows(np.flatnonzero(is_usual), max(len(others), MIN_ROWS))
    return sample_rows(np.append(others, usual), FORMULA_ROWS)


def _iter_formulas(inputs: Array, labels: Array, *, has_classes: bool) -> Iterator[Rows]:
    logarithms = np.log(np.abs(inputs))  # a product or a ratio is a sum of these
    transformed = [(logarithms, np.log(np.abs(labels))), (logarithms, labels)]
    transformed += [(inputs, np.exp(labels))] if (np.abs(labels) < MAX_LOGARITHM).all() else []
    for x, y in [(inputs, labels), *([] if has_classes else transformed)]:
        subsets = _iter_subsets(x, y[:, None], MAX_TERMS)
        yield from (terms for terms, chosen, wanted in subsets if _is_linear(chosen, wanted[:, 0]))
    if has_classes and _has_scikit_learn():
        classes, sizes = np.unique(labels, return_counts=True)
        one_hot = 1.0 * (labels[:, None] == classes[np.argsort(-sizes)[:MAX_CLASSES]])
        one_hot[~one_hot.any(axis=1)] = np.nan
        for x in (inputs, logarithms):
            subsets = _iter_subsets(x, one_hot, MAX_THRESHOLD_TERMS)
            yield from (terms for terms, chosen, wanted in subsets if _is_separable(chosen, wanted.argmax(axis=1)))


def _iter_subsets(inputs: Array, targets: Array, max_terms: int) -> Iterator[tuple[Rows, Array, Array]]:
    """Yield the best one, two, … columns: their positions, and their standardized complete rows with the targets."""
    is_labelled = np.isfinite(targets).all(axis=1)
    if is_labelled.sum() < MIN_ROWS:
        return
    x, y = _standardize(inputs[is_labelled]), targets[is_labelled]
    ranked = _rank_columns(np.nan_to_num(x), np.nan_to_num(_standardize(y)))
    for count in range(1, 1 + min(max_terms, len(ranked))):
        chosen = x[:, ranked[:count]]
        if (is_complete := np.isfinite(chosen).all(axis=1)).sum() >= max(MIN_ROWS, len(inputs) / 4):
            yield ranked[:count], chosen[is_complete], y[is_complete]


def _standardize(values: Array) -> Array:
    known = np.where(np.isfinite(values), values, np.nan)
    scaled = (known - np.nanmean(known, axis=0)) / np.nanstd(known, axis=0)
    return np.where(np.isfinite(scaled), scaled, np.nan)


def _rank_columns(x: Array, y: Array) -> Rows:
    """Order columns by backward elimination, best first. Forward selection would miss a difference of similar ones."""
    kept = np.argsort(-np.square(x.T @ y).sum(axis=1))[: min(MAX_COLUMNS, len(x) // 2)]
    inverse = np.linalg.inv(x[:, kept].T @ x[:, kept] + 1e-6 * np.eye(len(kept)))
    weights, eliminated = inverse @ (x[:, kept].T @ y), []
    while len(kept):
        worst = (np.square(weights).sum(axis=1) / inverse.diagonal()).argmin()
        eliminated.append(kept[worst])
        step, stays = inverse[:, [worst]] / inverse[worst, worst], kept != kept[worst]
        weights, inverse = (weights - step * weights[worst])[stays], (inverse - step * inverse[worst])[stays][:, stays]
        kept = kept[stays]
    return np.array(eliminated[::-1], np.int64)


def _is_linear(x: Array, y: Array) -> bool:
    """Return whether trimmed least squares fits most rows almost exactly."""
    design, is_fitted = np.column_stack([x, np.ones(len(x))]), np.ones(len(x), bool)
    for _ in range(4):
        errors = np.abs(y - design @ np.linalg.lstsq(design[is_fitted], y[is_fitted], rcond=None)[0])
        is_fitted = errors <= np.quantile(errors, FITTED_SHARE)
    deviations = np.abs(y - np.median(y))
    if len(np.unique(y)) <= MAX_CLASSES:  # an input that is merely right nine times in ten must not pass
        return bool(errors.mean() < MAX_ERROR * deviations.mean())
    return bool(
        errors[is_fitted].mean() < MAX_ERROR * deviations.clip(max=np.quantile(deviations, FITTED_SHARE)).mean()
    )


def _is_separable(x: Array, classes: Array) -> bool:
    from sklearn.linear_model import LogisticRegression

    by_chance = len(classes) - np.bincount(classes).max()
    if by_chance < MIN_MISTAKES:
        return False
    return bool((LogisticRegression(C=1e6).fit(x, classes).predict(x) != classes).sum() <= MAX_ERROR * by_chance)
