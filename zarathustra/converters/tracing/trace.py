"""Traces a function of a pipeline, and checks the traced columns against those that it returns for real rows."""

from collections.abc import Callable
from dataclasses import replace
from itertools import product
from typing import Any

from zarathustra.converters.tabular.columns import Columns
from zarathustra.converters.tabular.features import CLIP, FILL, WIDEN, Frame
from zarathustra.converters.tracing import api  # noqa: F401  (registers the handlers)
from zarathustra.converters.tracing.blocks import Block, to_block
from zarathustra.converters.tracing.comparison import Comparison
from zarathustra.converters.tracing.errors import describe_function, locate_error
from zarathustra.converters.tracing.frames import Form, is_fractional_days, is_text, to_feature, to_symbol
from zarathustra.converters.tracing.interception import call_traced, intercept_libraries
from zarathustra.converters.tracing.new_texts import MAX_NEW_SHARE, find_losses_on_new_texts
from zarathustra.converters.tracing.symbols import (
    TRACE,
    Estimators,
    Number,
    has_exact_source,
    start_trace,
)
from zarathustra.core.errors import Invalid


def trace_function(
    function: Callable[[Any], Any], name: str, frame: Frame, columns: Columns, estimators: Estimators
) -> Frame:
    """Return the columns that a row-wise function of a DataFrame or an array computes.

    Raises Invalid with the line of code that cannot be converted, or with the column that comes out differently.
    """
    columns.is_traced, was_exact, failures = True, columns.is_exact, []
    has_text = any(is_text(feature, columns) for feature in frame.features)
    has_days = any(is_fractional_days(feature, columns) for feature in frame.features)
    text_types = ["category", "object"] if has_text else ["category"]
    day_parsing = [False, True] if has_days else [False]
    for text, parses_days in product(text_types, day_parsing):
        token, columns.is_exact = TRACE.set(start_trace(columns, estimators)), was_exact
        try:
            return _trace_in_form(function, frame, Form(text, parses_days))
        except Exception as error:  # noqa: BLE001  the user's function may raise anything
            failures.append(error)
        finally:
            TRACE.reset(token)
    clearest = next((one for one in failures if isinstance(one, Invalid)), failures[0])
    raise locate_error(clearest, describe_function(function) or name) from clearest


def _trace_in_form(function: Callable[[Any], Any], frame: Frame, form: Form) -> Frame:
    trace, names = TRACE.get(), frame.names
    columns, features = trace.columns, (frame if names else frame.widen()).features
    symbols = tuple(to_symbol(feature, form) for feature in features)
    given = Block(symbols, tuple(names or range(len(symbols))), is_flat=frame.is_flat, is_array=not names)
    trace.lines |= dict.fromkeys(symbols, describe_function(function))
    with intercept_libraries():
        result = to_block(call_traced(function, given))
    is_sparse = False
    if len(columns.rows):
        real = _check((lambda rows: function(_to_sparse(rows))) if frame.is_sparse else function, given, result)
        result, is_sparse = (
            replace(result, names=tuple(getattr(real, "columns", result.names))),
            hasattr(real, "toarray"),
        )
    columns.dtypes |= {index: columns.dtypes.get(index, form.text) for index in trace.read}
    parsed = [one for one in features if form.parses_days and is_fractional_days(one, columns)]
    columns.dtypes |= {one.index: "datetime64[us]" for one in parsed}
    # An untouched column is left to the following steps, which know best how they saw it in training.
    untouched = {id(symbol): one for symbol, one in zip(symbols, features, strict=True) if one not in parsed}
    found = Frame(tuple(untouched.get(id(one)) or to_feature(one) for one in result.symbols), is_sparse)
    columns.rounded += filter(None, map(trace.lines.get, _list_rounded(result)))
    columns.warnings += trace.warnings
    columns.losses += trace.losses
    columns.needs_categoricals += trace.needs_categoricals
    columns.uncovered += trace.uncovered
    return found.uncast().widen().rename(None) if result.is_array else found.rename([one or 0 for one in result.names])


def _list_rounded(result: Block) -> list[Number]:
    """Return the columns whose last bits may differ. Those that also matter to trees come first."""
    numbers = [one for one in result.symbols if isinstance(one, Number)]
    stepped = [one for one in numbers if any(step not in (WIDEN, FILL, CLIP) for step, _ in one.feature.steps)]
    return [one for one in numbers if not has_exact_source(one.feature)] + stepped


def _check(function: Callable[[Any], Any], given: Block, result: Block) -> Any:
    """Return the function's real result for the sample. Raises Invalid unless it computes the traced columns."""
    comparison = Comparison(function, given, result)
    comparison.check_training_rows()
    comparison.check_generated_rows()
    trace = TRACE.get()
    trace.needs_categoricals += comparison.find_dtype_dependence()
    for share, description in find_losses_on_new_texts(comparison):
        (trace.losses if share > MAX_NEW_SHARE else trace.warnings).append(description)
    return comparison.real


def _to_sparse(rows: Any) -> Any:
    from scipy.sparse import csr_matrix

    return csr_matrix(rows)
