"""Converters for the models of scikit-learn, LightGBM, XGBoost and CatBoost. Each module is a `Converter`."""

from collections.abc import Mapping, Sequence
from importlib import import_module
from typing import Any, Final, Protocol, cast

from zarathustra.converters.outputs import Prediction
from zarathustra.converters.tabular.columns import Columns
from zarathustra.converters.tabular.features import Frame
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

PACKAGES: Final[Mapping[str, str]] = {
    "lightgbm": "LightGBM",
    "xgboost": "XGBoost",
    "catboost": "CatBoost",
    "sklearn": "scikit-learn",  # last, because the others' wrappers inherit from it
}


class Converter(Protocol):
    def list_inputs(self, model: Any) -> tuple[int, Sequence[str] | None]:
        """Return the number of columns that the model was fitted on, or 0 if that is unknown, and any names."""

    def convert(self, model: Any, frame: Frame, columns: Columns) -> Prediction:
        """Return the model's prediction for these features. Raises Invalid(UNKNOWN_OP) for an unsupported part."""

    def predict(self, model: Any, table: Any) -> Any:
        """Return the library's own prediction: probabilities, if a classifier has them."""


class StepConverter(Protocol):
    def transform(self, step: Any, frame: Frame, columns: Columns) -> Frame:
        """Return a fitted transformer's output columns. Raises Invalid(UNKNOWN_OP) if it is not supported."""


def find_step_converter() -> StepConverter:
    """Return the converter for scikit-learn's transformers, which may both contain traced code and be called by it."""
    return cast(StepConverter, import_module(f"{__name__}.sklearn_steps"))


def find_converter(model: object) -> Converter:
    """Return the converter for a model's library. Raises Invalid(UNKNOWN_OP) if there is none."""
    packages = {base.__module__.partition(".")[0] for base in type(model).__mro__}
    for package in PACKAGES:
        if package in packages:
            return cast(Converter, import_module(f"{__name__}.{package}_models"))
    supported = f"ONNX, torch, {', '.join(PACKAGES.values())}"
    raise Invalid(Reason.UNKNOWN_OP, f"{type(model).__name__} is not a model of a supported library ({supported})")
