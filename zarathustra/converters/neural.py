"""Converts an ONNX model or a torch module, and connects it to a project's columns, pixels or tokens."""

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from zarathustra.converters.encoders import find_labels, is_transformers_model, validate_encoder
from zarathustra.converters.graph.builder import Array, require
from zarathustra.converters.loading import OnnxFile, require_library
from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.formats.preprocessing import ImagePreprocessing, Preprocessing, RawPreprocessing, SentencePreprocessing

if TYPE_CHECKING:
    from zarathustra.converters.onnx.conversion import Conversion


def is_module(model: Any) -> bool:
    """Return whether a model is a torch module, without importing torch."""
    return any(base.__module__ == "torch.nn.modules.module" for base in type(model).__mro__)


def is_tabnet_estimator(model: Any) -> bool:
    """Return whether a model is one of pytorch-tabnet's estimators, which hold a torch module."""
    return any(base.__module__ == "pytorch_tabnet.tab_model" for base in type(model).__mro__)


def import_torch_converter() -> Any:
    """Return the module `torch_modules`. Raises Invalid(BAD_SETTING) if torch's exporter is not installed."""
    require_library("onnxscript", source="onnx onnxscript")  # torch's exporter needs it, and onnx
    from zarathustra.converters.onnx import torch_modules

    return torch_modules


def convert_network(
    model: Any,
    architecture: OpenArchitecture,
    preprocessing: Preprocessing | None,
    rows: Sequence[Array],
    targets: Array | None,
    notes: list[str],
    *,
    is_classifier: bool = False,
) -> "Conversion":
    """Convert an OnnxFile or a torch module. `rows` and `targets` are real ones, if any. Warnings go to `notes`."""
    is_single = len(architecture.inputs) == 1
    if is_tabnet_estimator(model):
        return _convert_for_table(model, architecture, preprocessing, notes, is_classifier=is_classifier)
    if isinstance(preprocessing, ImagePreprocessing) and preprocessing.is_raw and is_single:
        if architecture.inputs[0].shape == preprocessing.shape:
            return _convert_for_photos(model, architecture, rows, targets, notes)
    elif isinstance(preprocessing, SentencePreprocessing) and is_single and is_module(model):
        return _convert_for_sentences(model, architecture, preprocessing, notes)
    elif is_single and is_module(model):
        return _convert_for_table(model, architecture, preprocessing, notes, is_classifier=is_classifier)
    return _convert(model, architecture, notes, preprocessing)


def _convert(
    model: Any, architecture: OpenArchitecture, notes: list[str], preprocessing: Preprocessing | None = None
) -> "Conversion":
    if isinstance(model, OnnxFile):
        from zarathustra.converters.onnx import convert_onnx

        return convert_onnx(model.source, architecture, preprocessing)
    found: Conversion = import_torch_converter().convert_module(model, architecture, notes)
    return found


def _convert_for_table(
    model: Any, architecture: OpenArchitecture, table: Preprocessing | None, notes: list[str], *, is_classifier: bool
) -> "Conversion":
    import_torch_converter()
    from zarathustra.converters.onnx.table_packages import adapt_module

    classes: tuple[object, ...] = ()
    if is_tabnet_estimator(model):
        require(hasattr(model, "network"), f"the {type(model).__name__} is not fitted")
        model, classes = model.network, tuple((getattr(model, "preds_mapper", None) or {}).values())
    columns = table.columns if isinstance(table, RawPreprocessing) else ()
    adapted = adapt_module(model, columns, is_classifier=is_classifier)
    return replace(_convert(adapted, architecture, notes), classes=classes)


def _convert_for_sentences(
    module: Any, architecture: OpenArchitecture, sentences: SentencePreprocessing, notes: list[str]
) -> "Conversion":
    if is_encoder := is_transformers_model(module):
        validate_encoder(module, sentences)
    found = _convert(import_torch_converter().add_attention_mask(module, sentences.padding), architecture, notes)
    return replace(found, classes=find_labels(module, sentences)) if is_encoder else found


def _convert_for_photos(
    model: Any, architecture: OpenArchitecture, rows: Sequence[Array], targets: Array | None, notes: list[str]
) -> "Conversion":
    (item,) = architecture.inputs
    channels = item.shape[0]
    if channels == 1 and is_module(model) and import_torch_converter().count_channels(model) == 3:
        channels = 3  # a pretrained model gets a grey image in each colour
    found = _convert(model, replace(architecture, inputs=(replace(item, shape=(channels, *item.shape[1:])),)), notes)
    from zarathustra.converters.onnx import pixels

    scaling = pixels.find_usual_scaling(model)
    if rows and targets is not None and targets.size == len(rows[0]):
        scaling = pixels.choose_scaling(found, scaling, channels, rows[0], targets, notes)
    return pixels.scale_pixels(found, item, scaling, channels)
