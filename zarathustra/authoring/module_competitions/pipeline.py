"""The way from a batch of the owner's rows through the module and its loss, in torch and as an operator's graph."""

import inspect
import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Final

import numpy as np
import torch
from torch import Tensor, nn

from zarathustra.authoring.continuous.client_notes import convert_with_notes
from zarathustra.authoring.continuous.torch_model import apply_call, replace_forward
from zarathustra.authoring.module_competitions.options import ModuleOptions
from zarathustra.converters.copy_check import check_copy_on_rows
from zarathustra.converters.loading import summarize
from zarathustra.converters.modules import ConvertedModule
from zarathustra.converters.modules.state import get_float_type
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.arrays import Arrays, ArraySet
from zarathustra.drafting.options import Options
from zarathustra.files.model_parts import COMPILED
from zarathustra.formats.architecture import MAX_INPUTS
from zarathustra.formats.ops.operations import MAX_DIMENSION

Batch = Mapping[str, Tensor]

USUAL_TARGETS: Final = ("labels", "label", "target", "y")
OUTPUT: Final = "output"


@dataclass(frozen=True)
class Pipeline:
    """The owner's module and loss, and the columns that each gets.

    The module never gets the targets, and the loss never gets the module, so no weights can read a label. The methods
    take the module to run, which is a copy of `module`.
    """

    module: nn.Module  # whose `forward` is the owner's `call`, if there is one
    loss: Callable[..., Any] | None
    inputs: Sequence[str]
    targets: Sequence[str]
    weight: str | None
    has_keywords: bool  # the inputs are passed by name

    @property
    def graph_inputs(self) -> list[str]:
        return [*self.inputs] if self.loss is None else [*self.inputs, *self.targets]

    @property
    def labels(self) -> list[str]:
        """The columns that operators read outside the graph."""
        return [name for name in (*self.targets, self.weight) if name and name not in self.graph_inputs]

    def to_batch(self, rows: Arrays) -> dict[str, Tensor]:
        """Return rows as the module gets them: as bool, int64 or its own floating-point type."""
        types = {"f": get_float_type(self.module), "b": torch.bool}
        return {
            name: torch.tensor(values).to(types.get(values.dtype.kind, torch.int64)) for name, values in rows.items()
        }

    def to_stored(self, rows: Arrays) -> Arrays:
        """Return rows in the shapes and types of an operator's data file."""
        stored = {}
        for name in self.graph_inputs:
            stored[name] = rows[name] if rows[name].ndim > 1 else rows[name][:, None]
        for name in self.labels:
            flat = rows[name].reshape(len(rows[name]), -1)
            stored[name] = flat if flat.shape[1] > 1 else flat[:, 0]
        return {name: values.astype(np.uint8) if values.dtype == bool else values for name, values in stored.items()}

    def run(self, module: nn.Module, batch: Batch) -> Tensor:
        """Return the graph's output: each row's loss, or without one the module's predictions."""
        return self.apply_loss(self.predict(module, batch), batch)

    def predict(self, module: nn.Module, batch: Batch) -> Any:
        given = {name: batch[name].clone() for name in self.inputs}  # the module may change them in place
        advice = (
            "`drop` columns that it does not take. `call` can adapt the others, as in `lambda model, x: model(x / 255)`"
        )
        with _explaining_errors("the module", given, advice):
            outputs = module(**given) if self.has_keywords else module(*given.values())
        is_from_transformers = isinstance(outputs, Mapping) and hasattr(outputs, "logits")
        return outputs.logits if is_from_transformers else outputs

    def apply_loss(self, outputs: Any, batch: Batch) -> Tensor:
        targets = {name: batch[name].clone() for name in self.targets if name in batch}
        rows = len(batch[self.inputs[0]])
        if self.loss is None:
            if not isinstance(outputs, Tensor) or outputs.shape[:1] != (rows,):
                why = "a metric needs one tensor with a row for each sample: select it with `call`, or pass a `loss`"
                raise Invalid(Reason.BAD_SHAPE, why)
            return outputs
        with _explaining_errors("`loss`", targets, "It is called as `loss(outputs, *targets)`"):
            values = self.loss(outputs, *targets.values())
        if not isinstance(values, Tensor) or values.shape not in ((rows,), (rows, 1)):
            found = list(values.shape) if isinstance(values, Tensor) else type(values).__name__
            why = f"`loss` must return one number for each row, but returned {found} for {rows} rows"
            raise Invalid(Reason.BAD_SHAPE, f"{why}. Use `reduction='none'`, and average over all axes but the first")
        return values.reshape(rows).float()


@contextmanager
def _explaining_errors(subject: str, batch: Batch, advice: str) -> Iterator[None]:
    try:
        yield
    except Invalid:
        raise
    except Exception as error:  # the owner's code may raise anything
        given = ", ".join(f"{name} ({values.dtype}, {list(values.shape)})" for name, values in batch.items())
        raise Invalid(Reason.BAD_SHAPE, f"{subject} fails on {given}: {summarize(error)}. {advice}") from error


def build_pipeline(own: ModuleOptions, training: ArraySet, options: Options) -> Pipeline:
    """Give each column its role. The module gets all that are neither targets nor weights. Raises Invalid."""
    texts = ", ".join(training.texts)
    remark = f". {texts} is text, which operators cannot read: number classes, and tokenize texts" if texts else ""
    columns, targets = list(training.arrays), _choose_targets(training, options)
    if missing := [name for name in (*targets, options.weight) if name and name not in columns]:
        raise Invalid(Reason.BAD_DATA, f"{missing[0]!r} is not among the numeric columns {columns}{remark}")
    if unknown := [name for name in options.dropped if name not in training.skipped]:
        raise Invalid(Reason.BAD_SETTING, f"there is no column {unknown[0]!r} to drop")
    inputs = [name for name in columns if name not in (*targets, options.weight)]
    if not inputs:
        remark = remark or ". For a language model, add a copy of its tokens as `labels`"
        raise Invalid(Reason.BAD_DATA, f"no column is left as the module's input{remark}")
    if not targets:
        raise Invalid(Reason.BAD_SETTING, f"pass `target`, the column to predict, from {columns}{remark}")

    module: nn.Module = own.module.module if isinstance(own.module, nn.DataParallel) else own.module
    module = apply_call(getattr(module, COMPILED, module), own.call)
    pipeline = Pipeline(module, own.loss, inputs, targets, options.weight, _takes_keywords(module, inputs))
    _require_valid_columns(pipeline)
    _require_short_axes(pipeline, training.arrays)
    return pipeline


def _choose_targets(training: ArraySet, options: Options) -> list[str]:
    """Return the owner's targets, or else the only column with a usual name."""
    if options.target:
        return list(dict.fromkeys([options.target, *options.other_targets]))
    usual: list[str] = [name for name in USUAL_TARGETS if name in training.arrays]
    return usual if len(usual) == 1 else []


def _takes_keywords(module: nn.Module, inputs: Sequence[str]) -> bool:
    """Return whether to pass the inputs by name. Otherwise they are passed in the order of their columns."""
    parameters = inspect.signature(module.forward).parameters
    if parameters.keys() & set(inputs):
        return True
    kinds = {parameter.kind for parameter in parameters.values()}
    if kinds == {inspect.Parameter.VAR_KEYWORD}:
        return True
    # peft forwards `*args` and `**kwargs` to the model that it wraps.
    unwrap = getattr(module, "get_base_model", None)
    return inspect.Parameter.VAR_KEYWORD in kinds and unwrap is not None and _takes_keywords(unwrap(), inputs)


def _require_valid_columns(pipeline: Pipeline) -> None:
    for name in (*pipeline.graph_inputs, *pipeline.labels):
        if not (isinstance(name, str) and name.isascii() and name.isidentifier()):
            raise Invalid(Reason.BAD_DATA, f"rename the column {name!r} with only letters, digits and underscores")
    if len(pipeline.graph_inputs) > MAX_INPUTS:
        why = f"the module and its loss can take {MAX_INPUTS} columns, not {len(pipeline.graph_inputs)}"
        raise Invalid(Reason.BAD_DATA, f"{why}: stack some into one array, or `drop` them")
    if pipeline.weight in pipeline.targets:
        raise Invalid(Reason.BAD_SETTING, "the `weight` cannot be a target too: copy the column under another name")


def _require_short_axes(pipeline: Pipeline, rows: Arrays) -> None:
    for name in pipeline.graph_inputs:
        if (length := max(rows[name].shape[1:], default=1)) > MAX_DIMENSION:
            why = f"the rows of {name!r} have an axis of {length:,} values, and operators allow {MAX_DIMENSION:,}"
            raise Invalid(Reason.BAD_SHAPE, f"{why}: shorten them, or cut them into frames along a further axis")


def check_pipeline_copy(pipeline: Pipeline, rows: Arrays) -> list[str]:
    """Raise Invalid if a copy of the module predicts differently on these rows. Warn if that cannot be tested."""

    def predict(module: nn.Module, *columns: Tensor) -> Any:
        widened = [one if one.is_floating_point() or one.dtype == torch.bool else one.long() for one in columns]
        return pipeline.predict(module, dict(zip(pipeline.inputs, widened, strict=True)))

    return check_copy_on_rows(pipeline.module, [rows[name] for name in pipeline.inputs], predict)


def convert_pipeline(pipeline: Pipeline, example: Arrays, *, method: str) -> ConvertedModule:
    """Trace the module with its loss. The graph's inputs get the columns' names."""

    def forward(module: nn.Module, *columns: Tensor) -> Tensor:
        return pipeline.run(module, dict(zip(pipeline.graph_inputs, columns, strict=True)))

    batch = pipeline.to_batch(example)
    columns = tuple(batch[name] for name in pipeline.graph_inputs)
    view = replace_forward(pipeline.module, forward)
    converted = convert_with_notes(
        view, columns, method=method, inputs=len(pipeline.inputs), reserved_ids=pipeline.graph_inputs
    )
    return converted._replace(architecture=_rename_inputs(converted.architecture, pipeline.graph_inputs))


def _rename_inputs(architecture: bytes, columns: Sequence[str]) -> bytes:
    document = json.loads(architecture)
    names = {item["id"]: name for item, name in zip(document["inputs"], columns, strict=True)}
    names[document["outputs"][0]] = OUTPUT
    for item in document["inputs"]:
        item["id"] = names[item["id"]]
    for node in document["nodes"]:
        node["id"] = names.get(node["id"], node["id"])
        node["in"] = [names.get(source, source) for source in node["in"]]
        if node["id"] in columns:
            raise Invalid(Reason.BAD_DATA, f"rename the column {node['id']!r}, because the graph uses that name")
    return json.dumps(document | {"outputs": [OUTPUT]}, separators=(",", ":")).encode()
