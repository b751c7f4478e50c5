"""Writes the predictions for a file as CSV. A large table is processed in batches, on all cores."""

import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Final

from zarathustra.core.errors import Invalid
from zarathustra.datasets.batches import BATCH_BYTES, NeedsWholeTable, ReadBatch, iter_batches
from zarathustra.datasets.containers import DAMAGE
from zarathustra.datasets.sources import is_parquet, parse_fitted_rows
from zarathustra.formats.preprocessing import Tabular
from zarathustra.kinds.table.category_counts import CategoryCounts, count_categories
from zarathustra.scoring.engines import build_graph
from zarathustra.sdk.inference.predictor import Predictor, format_csv, predict_columns
from zarathustra.system.threads import count_cores

MAX_THREADS: Final = 16  # each holds a batch and a copy of the model


@dataclass(frozen=True)
class _Batch:
    """A batch's predictions, and the decimal mark, date orders and units with which its cells were parsed."""

    csv: bytes
    counts: CategoryCounts
    notation: object


def write_predictions(
    predictor: Predictor, path: Path, output: IO[bytes], *, batch_bytes: int = BATCH_BYTES
) -> tuple[int, Sequence[str]]:
    """Write `predictor.predict(path).to_csv()` to an empty, seekable file. Return the number of rows and the warnings.

    If any batch is irregular, the table is read whole, so the values and the errors are always those of `predict`.
    """
    if isinstance(table := predictor.preprocessing, Tabular):
        try:
            counts = _write_batches(_predict_batches(predictor, table, iter_batches(path, batch_bytes)), output)
        except (NeedsWholeTable, Invalid, UnicodeError, *DAMAGE):
            output.seek(0)
            output.truncate()
        else:
            return counts.rows, [*counts.describe_unseen(), *(counts.describe_lost() if is_parquet(path) else ())]
    predictions = predictor.predict(path)
    output.write(predictions.to_csv().encode())
    return len(predictions.values), predictions.warnings


def _write_batches(batches: Iterator[_Batch], output: IO[bytes]) -> CategoryCounts:
    if (first := next(batches, None)) is None:
        raise NeedsWholeTable
    output.write(first.csv)
    counts = first.counts
    for batch in batches:
        if batch.notation != first.notation:
            raise NeedsWholeTable
        output.write(batch.csv)
        counts += batch.counts
    return counts


def _predict_batches(predictor: Predictor, fitted: Tabular, batches: Iterable[ReadBatch]) -> Iterator[_Batch]:
    own = threading.local()  # a graph runs one batch at a time

    def predict(number: int, read: ReadBatch) -> _Batch:
        table = parse_fitted_rows(read, fitted)
        if not hasattr(own, "graph"):
            own.graph = build_graph(predictor.architecture, predictor.tensors)
        predictions = predict_columns(own.graph, predictor.architecture, fitted, table.columns)
        text = format_csv(predictions, has_header=number == 0)
        return _Batch(text.encode(), count_categories(fitted, table.columns), (table.decimal, table.dates, table.units))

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
