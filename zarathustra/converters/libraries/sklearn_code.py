"""Converters for the steps of a pipeline that run the user's own code, and the column names that such code sees."""

from collections.abc import Callable, Hashable, Mapping, Sequence
from functools import partial
from importlib.util import find_spec
from inspect import unwrap
from typing import Any, Final

import numpy as np

from zarathustra.converters.libraries import find_converter, find_step_converter
from zarathustra.converters.outputs import Prediction
from zarathustra.converters.tabular.columns import Columns, format_first_values, require_numbers
from zarathustra.converters.tabular.features import LOG, LOG1P, SQRT, Frame, Function
from zarathustra.converters.tabular.names import are_default_names, normalize_name
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

FUNCTIONS: Final[Mapping[object, Function]] = {np.log: LOG, np.log1p: LOG1P, np.sqrt: SQRT}  # these need no pandas
UNNAMED: Final = ""  # a column of a DataFrame whose name only the next step knows


class ColumnMismatch(Invalid):
    """A step of a pipeline would get the columns `found`, but it was fitted on `wanted`."""

    def __init__(self, step: Any, found: Sequence[str], wanted: Sequence[str]) -> None:
        differing = [name for name in (*found, *wanted) if (name in found) != (name in wanted)]
        how = f"differ in {format_first_values(differing)}" if differing else "have another order"
        why = f"the columns that reach the {type(step).__name__} {how} from those that it was fitted on"
        super().__init__(Reason.BAD_SHAPE, f"{why}. {RECORD_NAMES}")
        self.found, self.wanted = found, wanted


RECORD_NAMES: Final = "Let the first step record its columns in `fit`: `self.feature_names_in_ = X.columns`"


def trace(function: Callable[[Any], Any], name: str, frame: Frame, columns: Columns) -> Frame:
    if find_spec("pandas") is None:
        raise Invalid(Reason.BAD_SETTING, f"converting {name} needs pandas: pip install pandas")
    from zarathustra.converters.tracing import trace_function

    return trace_function(function, name, frame, columns, _Estimators())


class _Estimators:
    def transform(self, step: Any, frame: Frame, columns: Columns) -> Frame:
        return find_step_converter().transform(step, frame, columns)

    def convert(self, model: Any, frame: Frame, columns: Columns) -> Prediction:
        return find_converter(model).convert(model, frame, columns)


def convert_function(step: Any, frame: Frame, columns: Columns) -> Frame:
    """Convert a FunctionTransformer."""
    frame = require_numbers(frame).uncast().widen().rename(None) if step.validate else frame
    if step.func in FUNCTIONS:
        columns.rounded.append(f"`np.{step.func.__name__}`")
        return require_numbers(frame).then(FUNCTIONS[step.func])
    if step.func is None:
        return frame
    function = partial(step.func, **step.kw_args) if step.kw_args else step.func
    found = trace(function, getattr(step.func, "__name__", "a function"), frame, columns)
    return found.rename(list(step.get_feature_names_out())) if found.names and step.feature_names_out else found


def is_custom(step: Any) -> bool:
    """Return whether a transformer's `transform` is not scikit-learn's own."""
    owner = next((base for base in type(step).__mro__ if "transform" in vars(base)), None)
    method = None if owner is None else unwrap(vars(owner)["transform"])  # scikit-learn wraps it for `set_output`
    return callable(method) and not getattr(method, "__module__", "sklearn.").startswith("sklearn.")


def convert_custom(step: Any, frame: Frame, columns: Columns) -> Frame:
    return trace(partial(unwrap(type(step).transform), step), f"{type(step).__name__}.transform", frame, columns)


def list_output_names(step: Any) -> list[Hashable] | None:
    """Return the columns of a step that returns a DataFrame because of `set_output`, and otherwise None."""
    from sklearn import get_config

    container = getattr(step, "_sklearn_output_config", {}).get("transform", get_config()["transform_output"])
    if container != "pandas":
        return None
    try:
        return list(step.get_feature_names_out())
    except AttributeError:  # a part has no such method, and the names are those of the DataFrame that it returned
        return []


def require_fitted_columns(step: Any, frame: Frame, count: int, names: Sequence[str] | None) -> None:
    """Raise Invalid unless a frame has the columns that a step was fitted on. A `count` of 0 means unknown."""
    found = list(map(str, frame.names or ()))
    if found and names and not are_default_names(names):
        pairs = zip(found, names, strict=False)
        if len(found) != len(names) or any(a and b and normalize_name(a) != normalize_name(b) for a, b in pairs):
            spelled = {normalize_name(name): name for name in found}  # LightGBM changes some characters
            raise ColumnMismatch(step, found, [spelled.get(normalize_name(name), name) for name in names])
    elif count and count != len(frame.features):
        why = f"the {type(step).__name__} was fitted on {count} columns, but would get {len(frame.features)}"
        raise Invalid(Reason.BAD_SHAPE, f"{why}. {RECORD_NAMES}")
