"""The errors of tracing. Each names the line of the user's code, and a way to do the same that can be converted."""

import sys
from collections.abc import Mapping
from pathlib import Path
from traceback import extract_tb, walk_tb
from types import FrameType
from typing import Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

LIBRARIES: Final = sys.stdlib_module_names | {"numpy", "pandas", "pyarrow", "scipy", "sklearn", "zarathustra"}

STATISTICS: Final = (
    "Compute the statistic once from the training rows, outside the function or in `fit`, and use it as a constant "
    'or a lookup: `means = rows.groupby("shop")["sales"].mean()`, then `x["shop"].map(means).astype(float)`'
)
HISTORY: Final = (
    "Look up past training rows by their date instead: "
    '`history = rows.groupby("date")["sales"].mean()`, then `(x["date"] - pd.Timedelta(days=364)).map(history)`'
)
RANKS: Final = "Add a KBinsDiscretizer to the pipeline instead, or call `pd.cut` with edges that you computed once"
FILLING: Final = "Call `fillna` with a constant or another column instead, or add a SimpleImputer to the pipeline"
SELECTING: Final = "Every row needs a prediction, so filter and sort the training rows before `fit`"
CODES: Final = "Name the categories, as in `pd.Categorical(x, categories=[…]).codes`, or use an OrdinalEncoder"
BRANCHING: Final = "Use `np.where(condition, a, b)`, and combine conditions with `&`, `|` and `~`"
CONCRETE: Final = (
    "Use pandas' methods and numpy's functions on whole columns, such as `x.map(table)`, `x.astype(int)` and "
    "`np.where`, and call them through `pd.` and `np.`. A fitted transformer must be a step of the pipeline"
)
SUPPORTED: Final = "docs/guides/model-formats.md lists what a pipeline's own code may use"

_USES_OTHER_ROWS: Final = {
    STATISTICS: "groupby agg aggregate transform mean median std var sem skew kurt sum prod min max count quantile "
    "percentile average nanmean nanmedian nanstd nanvar nansum nanmin nanmax nanpercentile nanquantile mode unique "
    "nunique value_counts describe corr cov any all idxmin idxmax argmin argmax ptp crosstab pivot pivot_table",
    HISTORY: "shift diff pct_change rolling expanding ewm resample cumsum cumprod cummin cummax roll gradient convolve",
    RANKS: "rank qcut argsort",
    FILLING: "ffill bfill interpolate",
    SELECTING: "dropna drop_duplicates duplicated query sort sort_values head tail sample nlargest nsmallest set_index",
    CODES: "factorize",
}
ADVICE: Final[Mapping[str, str]] = {name: text for text, names in _USES_OTHER_ROWS.items() for name in names.split()}


def refuse(problem: str, advice: str = SUPPORTED) -> Invalid:
    return Invalid(Reason.UNKNOWN_OP, f"{problem}. {advice}")


def refuse_other_rows(what: str, advice: str) -> Invalid:
    return refuse(f"{what} looks at other rows, but a model gets one row at a time", advice)


def refuse_call(name: str) -> Invalid:
    """Return the error for a method or function that is not supported."""
    if name in ADVICE:
        return refuse_other_rows(f"`{name}`", ADVICE[name])
    return refuse(f"`{name}` is not supported here")


def is_user_code(frame: FrameType) -> bool:
    return str(frame.f_globals.get("__name__")).partition(".")[0] not in LIBRARIES


def locate_error(error: Exception, name: str) -> Invalid:
    """Return an error that arose in the traced function `name`, with the innermost line of the user's code."""
    pairs = zip(walk_tb(error.__traceback__), extract_tb(error.__traceback__), strict=True)
    lines = [line for (frame, _), line in pairs if is_user_code(frame)]
    place = name
    if lines:
        text = f" (`{lines[-1].line}`)" if lines[-1].line else ""
        place = f"line {lines[-1].lineno} of {Path(lines[-1].filename).name}{text}"
    if isinstance(error, Invalid):
        return Invalid(error.reason, f"cannot convert {place}: {error.message}", **error.details)
    cause = f"{type(error).__name__}: {str(error).strip().partition(chr(10))[0][:200].rstrip('.')}"
    return refuse(f"cannot convert {place}: with the columns of train.parquet, it raises {cause}")
