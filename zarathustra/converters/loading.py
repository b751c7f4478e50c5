"""Recognizes a model file by its content, and loads it with its own library. No file is ever unpickled."""

import re
from dataclasses import dataclass
from importlib import import_module
from numbers import Real
from pathlib import Path
from typing import Any, Final

import numpy as np

from zarathustra.converters.graph.builder import Array
from zarathustra.converters.libraries import PACKAGES
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.arrays import is_safetensors
from zarathustra.files.reading import describe_content, read_file
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.model_file import is_model_file

SIGNATURES: Final = (
    ("lightgbm", rb"tree\r?\nversion="),
    ("xgboost", rb'\s*\{(\s*"|L\0{7}.|[iU].)(learner|Config|version)'),
    ("catboost", rb'CBM1|\s*\{\s*"(ctr_data|features_info|model_info)"'),
    ("onnx", rb"\x08[\x01-\x7f][\x12\x1a\x22\x28\x32\x3a\x42]"),  # the IR version, then another field of the model
)
PICKLES: Final = rb"\x80[\x02-\x05]|\x78[\x01\x5e\x9c\xda]|ZF0x|\x04\x22\x4d\x18"  # joblib also compresses them
EXPORT_ADVICE: Final = (
    "Pass the fitted model to the SDK in your training script, or save it in its library's own format: "
    "save_model() for LightGBM, XGBoost and CatBoost, or ONNX"
)
TORCH_ADVICE: Final = "Pass the torch module to the SDK, or export it with torch.onnx.export"


@dataclass(frozen=True)
class OnnxFile:
    source: Any  # a path where there is one, because external weights lie next to the file


def list_members(model: Any) -> tuple[list[Any], Array]:
    """Return the models that a list or a CVBooster averages, and their weights. Any other model is its only member.

    Raises Invalid(BAD_SETTING) if a list is empty, or if its weights cannot be those of an average.
    """
    items = model.boosters if type(model).__name__ == "CVBooster" else model
    if not isinstance(items, list | tuple):
        return [model], np.ones(1)
    are_pairs = [isinstance(one, list | tuple) and len(one) == 2 and isinstance(one[1], Real) for one in items]
    pairs = items if all(are_pairs) else [(one, 1) for one in items]
    weights = np.array([weight for _, weight in pairs], np.float64)
    if any(are_pairs) != all(are_pairs) or not (0 < weights.sum() < np.inf and weights.min() >= 0):
        why = "an average is a list of fitted models, or of (model, weight) pairs whose weights are not negative"
        raise Invalid(Reason.BAD_SETTING, why)
    nested = [(*list_members(one), weight) for one, weight in pairs if weight]
    shares = np.concatenate([weight * inner / inner.sum() for _, inner, weight in nested])
    return [member for members, _, _ in nested for member in members], shares


def load_model(model: Any) -> Any:
    """Load a model as its library's object, as an OnnxFile, or as the bytes of an already converted model file.

    Raises Invalid(BAD_HEADER) if the file is not a supported model, and Invalid(BAD_SETTING) if its library is missing.
    """
    if type(model).__name__ == "ModelProto":
        return OnnxFile(model)
    if not isinstance(model, str | Path | bytes | bytearray):
        return model
    source = Path(model) if isinstance(model, str | Path) else bytes(model)
    content = source if isinstance(source, bytes) else read_file(source, max_bytes=MAX_PARAMETERS_BYTES)
    if is_model_file(content):
        return content
    package = next((name for name, start in SIGNATURES if re.match(start, content, re.DOTALL)), None)
    if package is None or is_safetensors(content):
        raise Invalid(Reason.BAD_HEADER, _explain_unsupported_file(content))
    require_library(package)
    if package == "onnx":
        return OnnxFile(source)
    try:
        return import_module(f"{__package__}.libraries.{package}_models").load(content)
    except Invalid:
        raise
    except Exception as error:  # each library has its own errors
        why = f"{PACKAGES[package]} cannot read this file, which may be damaged or from a newer version: "
        why += summarize(error)
        raise Invalid(Reason.BAD_HEADER, why) from error


def require_library(package: str, *, source: str = "") -> None:
    """Raise Invalid(BAD_SETTING) with an install hint unless the package can be imported."""
    try:
        import_module(package)
    except ImportError as error:
        raise Invalid(
            Reason.BAD_SETTING, f"importing this model needs {package}: pip install {source or package}"
        ) from error
    except OSError as error:
        why = f"{package} cannot load its native library. Install OpenMP (libgomp1 on Debian, libomp on macOS)"
        raise Invalid(Reason.BAD_SETTING, why, cause=summarize(error)) from error


def summarize(error: BaseException) -> str:
    """Return the first line of a library's error message."""
    return (str(error).strip().partition("\n")[0] or type(error).__name__)[:300].rstrip(".")


def _explain_unsupported_file(content: bytes) -> str:
    if is_safetensors(content) or (content.startswith(b"PK") and b"data.pkl" in content[:1024]):
        return f"the file holds weights without a graph, and this project fixes no architecture. {TORCH_ADVICE}"
    if re.match(PICKLES, content):
        return f"the file is a pickle, which is never loaded because it can run any code. {EXPORT_ADVICE}"
    return f"found {describe_content(content)}, expected a model. {EXPORT_ADVICE}"
