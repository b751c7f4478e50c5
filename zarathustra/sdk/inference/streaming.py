"""Writes the predictions for a file as CSV. A large table is processed in batches, on all cores."""

import threading
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path
from typing import IO, Final

from zarathustra.core.decoding import NotUnicodeError
from zarathustra.core.errors import Invalid
from zarathustra.datasets.batches import BATCH_BYTES, NeedsWholeTable, ReadBatch, iter_batches
from zarathustra.datasets.sources import is_parquet, parse_fitted_rows
from zarathustra.datasets.tables.table import Request, explain_encoding_error
from zarathustra.files.reading import translate_read_errors
from zarathustra.formats.preprocessing import Tabular, list_targets
from zarathustra.kinds.table.category_counts import CategoryCounts, count_categories
from zarathustra.kinds.table.ranges import check_notation, count_far, describe_far
from zarathustra.scoring.engines import build_graph
from zarathustra.sdk.inference.kept_columns import format_kept
from zarathustra.sdk.inference.predictor import Predictor, format_csv, predict_columns
from zarathustra.system.threads import count_cores
from zarathustra.telemetry.user_warnings import print_warnings

MAX_THREADS: Final = 16  # each holds a batch and a copy of the model


@dataclass(frozen=True)
class _Batch:
    """A batch's predictions, and the decimal mark, date orders and units with which its cells were parsed."""

    csv: bytes
    counts: CategoryCounts
    far: Counter[str]
    notation: object


def write_predictions(
    predictor: Predictor, path: Path, output: IO[bytes], *, keep: Sequence[str] = (), batch_bytes: int = BATCH_BYTES
) -> tuple[int, Sequence[str]]:
    """Write `predictor.predict(path).to_csv()` to an empty, seekable file. Return the number of rows and the warnings.

    If any batch is irregular, the table is read whole, so the values and the errors are always those of `predict`.
    """
    if isinstance(table := predictor.preprocessing, Tabular):
        try:
            with translate_read_errors("the table"):  # also NeedsWholeTable
                batches = _predict_batches(predictor, table, iter_batches(path, batch_bytes), keep)
                counts, far = _write_batches(batches, output)
        except Invalid as error:
            if isinstance(cause := error.__cause__, NotUnicodeError):
                raise explain_encoding_error(cause, path, is_table=True) from cause
            output.seek(0)
            output.truncate()
        else:
            lost = counts.describe_lost() if is_parquet(path) else []
            return counts.rows, [*counts.describe_unseen(), *lost, *describe_far(predictor.ranges, far, counts.rows)]
    with print_warnings(lambda _warning: None):  # they are returned, as those of the batches are
        predictions = predictor.predict(path, keep=keep)
    output.write(predictions.to_csv().encode())
    return len(predictions.values), predictions.warnings


def _write_batches(batches: Iterator[_Batch], output: IO[bytes]) -> tuple[CategoryCounts, Counter[str]]:
    if (first := next(batches, None)) is None:
        raise NeedsWholeTable
    output.write(first.csv)
    counts, far = first.counts, first.far
    for batch in batches:
        if batch.notation != first.notation:
            raise NeedsWholeTable
        output.write(batch.csv)
        counts, far = counts + batch.counts, far + batch.far
    return counts, far


def _predict_batches(
    predictor: Predictor, fitted: Tabular, batches: Iterable[ReadBatch], keep: Sequence[str]
) -> Iterator[_Batch]:
    own = threading.local()  # a graph runs one batch at a time

    def predict(number: int, read: ReadBatch) -> _Batch:
        table = parse_fitted_rows(read, fitted)
        if check_notation(predictor.ranges, table.ambiguous):
            raise NeedsWholeTable
        kept = format_kept(read(Request(keep, is_training=False)), keep, list_targets(fitted)) if keep else {}
        if not hasattr(own, "graph"):
            own.graph = build_graph(predictor.architecture, predictor.tensors)
        predictions = predict_columns(own.graph, predictor.architecture, fitted, table.columns)
        text = format_csv(replace(predictions, kept=kept), has_header=number == 0)
        counts, far = count_categories(fitted, table.columns), count_far(predictor.ranges, table.columns)
        return _Batch(text.encode(), counts, far, (table.decimal, table.dates, table.units))

    return _map_in_threads(predict, batches)


def _map_in_threads(predict: Callable[[int, ReadBatch], _Batch], batches: Iterable[ReadBatch]) -> Iterator[_Batch]:
    """Yield the results in order. Unlike `Executor.map`, this reads only one batch ahead of the threads."""
    threads, pending = min(count_cores(), MAX_THREADS), deque[Future[_Batch]]()
    with ThreadPoolExecutor(threads) as pool:
        for number, batch in enumerate(batches):
            pending.append(pool.submit(predict, number, batch))
            if len(pending) > threads:
                yield pending.popleft().result()
        yield from (future.result() for future in pending)
