"""Verifies a converted model: the operators' engine must match the original's outputs on real and generated rows."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final

import numpy as np

from zarathustra.converters.graph.builder import Array
from zarathustra.converters.loading import summarize
from zarathustra.converters.outputs import Adapted, compute_probabilities
from zarathustra.converters.tabular.columns import BATCH_ROWS, Columns
from zarathustra.converters.tabular.new_rows import generate_rows, is_covered, repair_dates
from zarathustra.converters.ties import find_near_ties
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Refusal, Rule
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import Architecture
from zarathustra.formats.nodes import Input
from zarathustra.formats.parameters import Tensors
from zarathustra.scoring.float32.graph import Graph

MAX_ROWS: Final = 512  # of each batch
MIN_ROWS: Final = 8  # several rows reveal a model that mixes samples
BATCH_FLOPS: Final = 10**9  # an expensive model gets fewer rows
TOLERANCE: Final = 1e-3  # of a probability, or of the standard deviation of other outputs
ROUNDING: Final = 1e-5  # of an output's own size
LAST_BITS: Final = 2.0**-22  # of an output's own size
NEAR_THRESHOLDS: Final = 0.03  # share of rows that may reach another leaf, where a tree splits on a computed number
MISSING_SHARE: Final = 0.15
PROBE_RANGE: Final = (1e-11, 1e30)  # the engine flushes smaller magnitudes, and larger ones only separate NaN
REAL_ROWS: Final = "rows of the project"
NEW_ROWS: Final = "generated rows with new numbers and dates"

Batch = list[Array]  # the same rows of each input
Run = Callable[[Sequence[Array]], list[Array]]


@dataclass(frozen=True)
class Original:
    """The model before conversion, which is the reference for verifying the converted model.

    `runs` holds one or more functions that run the original model, and a converted row is correct if it matches any of
    their outputs. `precision` is the original's relative rounding error. `is_exact` is false if a tree splits on a
    computed feature, whose last bits may differ after the conversion.
    """

    runs: Sequence[Run]
    columns: Columns | None = None
    is_exact: bool = True
    precision: float = 0.0


def verify(graph: Architecture, tensors: Tensors, original: Original, outputs: Sequence[Adapted], real: Batch) -> None:
    """Raise Invalid(BAD_SHAPE) unless the converted graph gives the same outputs as the original model.

    The two are compared on several batches. The first holds real rows if there are any, and the original model must run
    on it. A later batch is skipped if the original model fails on it.
    """
    engine = Graph(graph, tensors)
    count = int(np.clip(BATCH_FLOPS // max(graph.flops, 1), MIN_ROWS, MAX_ROWS))
    for number, (name, batch) in enumerate(_list_batches(graph.inputs, original.columns, real, count)):
        try:
            results = [_run_original(run, batch, outputs, is_real=bool(real) and number == 0) for run in original.runs]
        except Invalid:
            raise
        except Exception as error:  # each library has its own errors
            if number > 0:
                continue
            has_gaps = "NaN" in str(error) and any(np.isnan(values).any() for values in batch)
            advice = ". The project has missing values, which the model itself must impute" if has_gaps else ""
            why = f"the original model fails on {name}: {summarize(error)}{advice}"
            raise Invalid(Reason.BAD_SHAPE, why) from error
        found = _run_engine(engine, graph, batch, outputs)
        compare = partial(_compute_row_errors, precision=original.precision)
        differences = np.min([np.max(list(map(compare, found, one, outputs)), axis=0) for one in results], axis=0)
        wrong, allowed = int((differences > 1).sum()), NEAR_THRESHOLDS * len(differences)
        if 0 < wrong <= max(allowed, 1):  # rounding may have flipped a router's choice of experts
            rows = {item.id: x[differences > 1] for item, x in zip(graph.inputs, batch, strict=True)}
            if find_near_ties([output.value for output in outputs], rows, precision=original.precision).all():
                continue
        if wrong:
            _require_rounding(differences, name, original)
    _warn_of_rounding(engine, graph, original, outputs)


def _warn_of_rounding(engine: Graph, graph: Architecture, original: Original, outputs: Sequence[Adapted]) -> None:
    """Warn if rounding in a pipeline's own code shows in its predictions, as when a scaler magnifies it."""
    if (columns := original.columns) and len(columns.rows) and (columns.is_traced or columns.rounded):
        for name, batch in _list_likely_batches(graph, columns):
            (found,) = _run_engine(engine, graph, batch, outputs)
            errors = _measure_errors(found, original, batch, outputs[0])
            if wrong := int((errors > TOLERANCE).sum()):
                unit = "in a probability" if outputs[0].has_classes else "times the spread of its predictions"
                why = f"{_describe_difference(wrong, len(errors), name)}, by up to {errors.max():.2g} {unit}"
                columns.warnings.append(f"{why}, because it computes in float32{_describe_cause(columns)}")


def _list_likely_batches(graph: Architecture, columns: Columns) -> Iterator[tuple[str, Batch]]:
    """Yield rows like those of a test set. There are many real ones, because rounding may hit only a rare kind."""
    (item,), count = graph.inputs, int(np.clip(10 * BATCH_FLOPS // max(graph.flops, 1), MIN_ROWS, BATCH_ROWS))
    real = columns.rows[np.random.default_rng(0).permutation(len(columns.rows))[:count]]
    batches = {REAL_ROWS: real.astype(np.int64 if item.is_integer else np.float32)}
    if columns.is_traced and not item.is_integer:
        batches[NEW_ROWS] = generate_rows(columns)[0][: min(count, MAX_ROWS)]
    for name, rows in batches.items():
        if len((batch := _make_acceptable([rows.reshape(-1, *item.shape)], columns))[0]):
            yield name, batch


def _measure_errors(found: Array, original: Original, batch: Batch, output: Adapted) -> Array:
    """Return each row's difference as a share of the predictions' spread, which no offset or outlier inflates."""
    errors = []
    for run in original.runs:
        try:
            (expected,) = _run_original(run, batch, [output], is_real=False)
        except Exception:  # noqa: BLE001, S112  the original may fail on generated rows
            continue
        finite = expected[is_finite := np.isfinite(expected).all(axis=1)]
        (low, middle, high), deviation = np.quantile(finite, [0.2, 0.5, 0.8], axis=0), finite.std(axis=0)
        spread = np.where(high > low, np.minimum(high - low, deviation), deviation)
        spread = 1 if output.has_classes else np.where(spread > 0, spread, np.inf)
        excess = np.abs(found - expected) - ROUNDING * np.abs(expected - middle) - LAST_BITS * np.abs(expected)
        errors.append(np.where(is_finite, np.where(np.isnan(found), np.inf, excess / spread).max(axis=1), 0))
        if errors[-1].max() <= TOLERANCE:
            break
    return np.asarray(np.min(errors or [np.zeros(1)], axis=0))


def _require_rounding(differences: Array, name: str, original: Original) -> None:
    """Raise Invalid, unless rounding can explain the differences."""
    wrong = int((differences > 1).sum())
    if original.is_exact or wrong > NEAR_THRESHOLDS * len(differences):
        why = f"{_describe_difference(wrong, len(differences), name)}, by up to {differences.max():.3g} times"
        raise Refusal.of(Rule.INEXACT_CONVERSION, f"{why} the tolerance{_describe_cause(original.columns)}")


def _describe_difference(wrong: int, count: int, name: str) -> str:
    return f"the converted model differs from the original on {wrong} of {count} {name}"


def _describe_cause(columns: Columns | None) -> str:
    if not columns or not columns.rounded:
        return ""
    return (
        f". It may depend on the last digits of {', '.join(list(dict.fromkeys(columns.rounded))[:5])}. Keep at most "
        "six digits, as with `round`. If a column varies little for its size, subtract a typical value from it first"
    )


def _run_original(run: Run, batch: Batch, outputs: Sequence[Adapted], *, is_real: bool) -> list[Array]:
    pairs = zip(outputs, run(batch), strict=True)
    expected = [output.expect(np.asarray(x, np.float64)).reshape(len(batch[0]), -1) for output, x in pairs]
    is_finite = np.all([np.isfinite(x).all(axis=1) for x in expected], axis=0)
    if not (is_finite.all() if is_real else is_finite.any()):
        raise ValueError("it gives NaN or infinity")
    return expected


def _run_engine(engine: Graph, graph: Architecture, batch: Batch, outputs: Sequence[Adapted]) -> list[Array]:
    size, inputs = graph.batch_size, list(zip(graph.inputs, batch, strict=True))
    parts = [engine.compute({one.id: x[at : at + size] for one, x in inputs}) for at in range(0, len(batch[0]), size)]
    found = [np.concatenate([part[name] for part in parts]).reshape(len(batch[0]), -1) for name in graph.outputs]
    pairs = zip(found, outputs, strict=True)
    return [compute_probabilities(x, are_logits=True) if output.has_classes else x for x, output in pairs]


def _compute_row_errors(found: Array, expected: Array, output: Adapted, *, precision: float) -> Array:
    """Return each row's difference between the converted and the original model, as a multiple of the tolerance.

    Rows where the original's output is not finite count as 0.
    """
    is_finite = np.isfinite(expected).all(axis=1)
    spread = 1 if output.has_classes else expected[is_finite].std(axis=0).max()
    size = np.abs(expected).max(axis=1, keepdims=True)
    allowed = TOLERANCE * spread + ROUNDING * size + 10 * precision * np.maximum(size, spread) + PROBE_RANGE[0]
    return np.where(is_finite, np.nan_to_num(np.abs(found - expected) / allowed, nan=np.inf).max(axis=1), 0)


def _list_batches(
    inputs: Sequence[Input], columns: Columns | None, real: Batch, count: int
) -> Iterator[tuple[str, Batch]]:
    """Yield the test batches, each with a description for error messages."""
    random = np.random.default_rng(0)
    if real:
        chosen = random.permutation(len(real[0]))[: 100 * count]
        is_complete = ~np.isnan(real[0][chosen].reshape(len(chosen), -1)).any(axis=1) if columns else chosen >= 0
        chosen = np.union1d(chosen[:count], chosen[~is_complete][: count // 4])
        base = [
            x[chosen].astype(np.int64 if one.is_integer else np.float32) for one, x in zip(inputs, real, strict=True)
        ]
        yield REAL_ROWS, _make_acceptable(base, columns)
    else:
        base = [_generate_random_inputs(item, count, random) for item in inputs]
    if columns is None:
        yield from [] if real else [("generated rows", base)]
        return
    if real and columns.is_traced and not inputs[0].is_integer:
        yield NEW_ROWS, _make_acceptable([generate_rows(columns)[0][:count].reshape(-1, *inputs[0].shape)], columns)
    varied = _insert_edge_values(base[0], columns, random, share=0.5 if real else 1)
    yield "generated rows with all categories and values on thresholds", _make_acceptable([varied], columns)
    if not inputs[0].is_integer:
        is_gap = random.random(varied.shape) < MISSING_SHARE
        if columns.is_traced:  # in pandas, one NaN changes the dtype of its column, and so the text of all its numbers
            is_gap &= np.isnan(columns.rows).any(axis=0).reshape(varied.shape[1:])
        gaps = np.where(is_gap, np.float32(np.nan), varied)
        yield "generated rows with missing values", _make_acceptable([gaps], columns)


def _generate_random_inputs(item: Input, count: int, random: np.random.Generator) -> Array:
    if item.is_integer:
        return random.integers(item.num_values, size=(count, *item.shape))
    scales = np.linspace(0.3, 3, count).reshape(-1, *[1] * len(item.shape))
    return (scales * random.standard_normal((count, *item.shape))).astype(np.float32)


def _insert_edge_values(base: Array, columns: Columns, random: np.random.Generator, *, share: float) -> Array:
    """Generate test rows by replacing a fraction of the cells with categories or values near split thresholds."""
    rows = np.resize(base, (max(len(base), MIN_ROWS), columns.x.size))
    rows = rows if share < 1 else np.abs(rows)  # within the domain of a logarithm
    for index, parts in columns.probes.items():
        probes = np.concatenate([np.empty(0, np.float32), *parts])
        probes = np.where(np.abs(probes) < PROBE_RANGE[0], 0, probes)[np.abs(probes) < PROBE_RANGE[1]]
        if len(probes):
            chosen = random.random(len(rows)) < share
            rows[chosen, index] = np.resize(random.permutation(probes), chosen.sum())
    return rows.reshape(-1, *base.shape[1:])


def _make_acceptable(batch: Batch, columns: Columns | None) -> Batch:
    """Repair the test rows' impossible dates, and categories that an encoder with handle_unknown="error" rejects."""
    if columns is None:
        return batch
    rows = batch[0].reshape(len(batch[0]), -1).copy()
    for index, accepted in columns.accepted.items():
        is_accepted = np.isin(rows[:, index], accepted) | (np.isnan(rows[:, index]) & np.isnan(accepted).any())
        rows[~is_accepted, index] = accepted[0]
    rows = repair_dates(rows, columns)
    return [rows[is_covered(rows, columns)].reshape(-1, *batch[0].shape[1:])]
