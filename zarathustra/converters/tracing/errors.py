"""The errors of tracing. Each names the line of the user's code, and a way to do the same that can be converted."""

import linecache
import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from traceback import walk_stack, walk_tb
from types import FrameType, FunctionType
from typing import Any, Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.system.manual import link_pages

LIBRARIES: Final = sys.stdlib_module_names | {
    "dateutil",
    "pytz",
    "lightgbm",
    "xgboost",
    "numpy",
    "pandas",
    "pyarrow",
    "scipy",
    "sklearn",
    "zarathustra",
}

ONCE: Final = "once on the training rows, outside the function or in `fit`"
STATISTICS: Final = (
    f"Compute a table of the statistic {ONCE}, and look each row up in it with `map` or `merge`. "
    "docs/guides/model-formats.md#code-that-reads-other-rows has an example"
)
CONSTANT: Final = f"Compute it {ONCE}, and use the result as a constant"
HISTORY: Final = f"A test row's neighbors are hidden too. Compute averages by group or date {ONCE}, and look those up"
BINS: Final = f"Get the edges with `retbins=True` {ONCE}, and pass them to `pd.cut`"
RANKS: Final = f"Compute percentiles {ONCE}, and find each value among them with `np.searchsorted`"
CODES: Final = f"List the values {ONCE}, and pass them to `pd.Categorical` as its categories"
FITTING: Final = f"Fit it {ONCE}, and call only `transform` or `predict` here"
FILLING: Final = "Call `fillna` with a constant or another column instead, or add a SimpleImputer to the pipeline"
SELECTING: Final = "Every row needs a prediction, so filter and sort the training rows before `fit`"
BRANCHING: Final = "Use `np.where(condition, a, b)`, and combine conditions with `&`, `|` and `~`"
CONCRETE: Final = "Use pandas' methods and numpy's functions on whole columns, such as `x.map(table)` and `np.where`"
SUPPORTED: Final = "docs/guides/model-formats.md lists what a pipeline's own code may use"

_USES_OTHER_ROWS: Final = {
    STATISTICS: "groupby",
    CONSTANT: "mean median std var sem skew kurt kurtosis sum prod min max count mode unique nunique describe any all "
    "idxmin idxmax argmin argmax quantile percentile value_counts size agg aggregate average corr cov ptp crosstab "
    "pivot pivot_table nanmean nanmedian nanstd nanmin nanmax nanquantile nanpercentile",
    BINS: "qcut",
    FITTING: "fit fit_transform fit_predict",
    HISTORY: "shift diff pct_change rolling expanding ewm resample cumsum cumprod cummin cummax roll gradient convolve",
    RANKS: "rank argsort",
    FILLING: "ffill bfill interpolate",
    SELECTING: "dropna drop_duplicates duplicated query sort sort_values head tail sample nlargest nsmallest",
    CODES: "factorize",
}
ADVICE: Final[Mapping[str, str]] = {name: text for text, names in _USES_OTHER_ROWS.items() for name in names.split()}
_REFUSALS: Final[ContextVar[list[Invalid]]] = ContextVar("refusals")


def refuse(problem: str, advice: str = SUPPORTED) -> Invalid:
    return Invalid(Reason.UNKNOWN_OP, f"{problem}. {link_pages(advice)}")


def refuse_other_rows(what: str, advice: str) -> Invalid:
    return refuse(f"{what} looks at other rows, but a model gets one row at a time", advice)


def refuse_call(name: str) -> Invalid:
    """Return the error for a method or function that is not supported."""
    if name in ADVICE:
        return refuse_other_rows(f"`{name}`", ADVICE[name])
    return refuse(f"`{name}` is not supported here")


@contextmanager
def record_refusals() -> Iterator[None]:
    """Record a refusal on its way into the user's code, where an `except` may swallow it."""
    try:
        yield
    except Invalid as refusal:
        _REFUSALS.get([]).append(refusal)
        raise


@contextmanager
def raise_recorded_refusal() -> Iterator[None]:
    """Raise the first refusal that the user's code met, whatever that code returned or raised afterwards."""
    refusals: list[Invalid] = []
    token = _REFUSALS.set(refusals)
    try:
        yield
    finally:
        _REFUSALS.reset(token)
        if refusals:
            raise refusals[0]


def is_user_code(frame: FrameType) -> bool:
    return _is_user_module(frame.f_globals)


def is_user_function(value: object) -> bool:
    return isinstance(value, FunctionType) and _is_user_module(value.__globals__)


def _is_user_module(names: Mapping[str, Any]) -> bool:
    return str(names.get("__name__")).partition(".")[0] not in LIBRARIES


def describe_line(frames: Iterable[tuple[FrameType, int]] | None = None) -> str:
    """Describe the first line of the user's code among these frames. By default, it is the line that is running."""
    frames = walk_stack(sys._getframe()) if frames is None else frames
    return next((_quote(frame.f_code.co_filename, number) for frame, number in frames if is_user_code(frame)), "")


def describe_function(function: Any) -> str:
    function = getattr(function, "func", function)
    return _quote(function.__code__.co_filename, function.__code__.co_firstlineno) if is_user_function(function) else ""


def _quote(path: str, number: int) -> str:
    text = linecache.getline(path, number).strip()
    return f"line {number} of {Path(path).name}" + (f" (`{text}`)" if text else "")


class WrongColumn(Invalid):
    """A traced column differs from the real one. `line` describes the code that computed it."""

    def __init__(self, problem: str, line: str) -> None:
        super().__init__(Reason.UNKNOWN_OP, problem)
        self.line = line


def locate_error(error: Exception, name: str) -> Invalid:
    """Return an error that arose in the traced function `name`, with the innermost line of the user's code."""
    frames = reversed(list(walk_tb(error.__traceback__)))
    place = (error.line if isinstance(error, WrongColumn) else describe_line(frames)) or name
    if isinstance(error, Invalid):
        return Invalid(error.reason, f"cannot convert {place}: {error.message}", **error.details)
    cause = f"{type(error).__name__}: {str(error).strip().partition(chr(10))[0][:200].rstrip('.')}"
    return refuse(f"cannot convert {place}: with the columns of train.parquet, it raises {cause}")
