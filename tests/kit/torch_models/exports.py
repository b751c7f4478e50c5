"""Exports this folder's models to ONNX, each with a project that has the default ceilings for its input."""

import io
import warnings
from contextlib import nullcontext
from dataclasses import dataclass
from typing import Any, Final, cast

import onnx
import torch
from numpy.typing import NDArray

from tests.kit.torch_models.families import FAMILIES, VOCABULARY
from tests.kit.torch_models.held_out import ELECTRA, HELD_OUT
from tests.kit.torch_models.packages import PACKAGED
from zarathustra.authoring.templates.ceilings import describe_open_architecture, describe_pretrained_architecture
from zarathustra.converters import import_model
from zarathustra.converters.onnx.table_packages import adapt_module
from zarathustra.converters.onnx.torch_modules import ExportableCalls
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import OpenArchitecture, Output, parse_open_architecture

MODULES: Final = {**PACKAGED, **HELD_OUT}


@dataclass(frozen=True)
class Model:
    """An ONNX file, the samples that are timed together, and a project that fits both."""

    file: bytes
    samples: dict[str, NDArray[Any]]
    project: OpenArchitecture
    module: torch.nn.Module | None = None  # is imported in place of the file

    def convert(self) -> bytes:
        """Import the model, which checks that it is within the ceilings and computes the same function."""
        model = onnx.load_from_string(self.file) if self.module is None else self.module
        return import_model(model, self.project, rows=self.samples, outputs="values")


def export_model(name: str) -> Model:
    torch.manual_seed(0)
    build, shape = {**MODULES, **FAMILIES}[name]
    original = build()
    module, file = adapt_module(original, (), is_classifier=False).eval(), io.BytesIO()
    has_tokens = name == ELECTRA or isinstance(next(module.children()), torch.nn.Embedding)
    x = torch.randint(VOCABULARY, shape) if has_tokens else torch.randn(shape)
    # The older exporter is deprecated, but many times faster. The packages' code bakes the batch size into its graph.
    with warnings.catch_warnings(action="ignore"), ExportableCalls() if name == "TabM" else nullcontext():
        names = {"input_names": ["x"], "dynamic_axes": {} if name in MODULES else {"x": {0: "samples"}}}
        example = x if name in MODULES else x[:1]
        if name == "PatchTST":  # the older exporter gives `unfold` along a negative axis the wrong shape
            program = cast(Any, torch.onnx).export(module, (x,), input_names=["x"], dynamo=True, verbose=False)
            file.write(program.model_proto.SerializeToString())
        else:
            cast(Any, torch.onnx).export(module, (example,), file, opset_version=20, dynamo=False, **names)
    item, outputs = Input("x", shape[1:], has_tokens, VOCABULARY), [Output("y", tuple(module(x[:1]).shape[1:]))]
    if has_tokens or len(item.shape) == 3:
        project = describe_pretrained_architecture(item, outputs)
    else:
        project = describe_open_architecture([item], outputs)
    imported = original if name in MODULES else None
    return Model(file.getvalue(), {"x": x.numpy()}, parse_open_architecture(project), imported)
