"""Supervised problems: writes `evaluate` from the owner's `generate` and a metric's name, and picks a training loss."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

import numpy as np
import torch

from zarathustra.authoring.continuous.own_code import EXAMPLE_ROWS, OwnFile, generate_arrays
from zarathustra.authoring.continuous.torch_model import TorchModel
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.reasons import Reason
from zarathustra.formats.metrics import METRICS, Metric
from zarathustra.scoring.owner_code.arrays import Array
from zarathustra.starter_kit.code_training import TrainingLoss

OFFERED_METRICS: Final = tuple(metric for metric in METRICS.values() if metric.expression)
OPTIONS: Final = ", ".join(metric.option for metric in OFFERED_METRICS)
TO_LOGITS: Final = {
    TrainingLoss.BINARY_PROBABILITIES: "np.log(outputs.clip(1e-30)) - np.log((1 - outputs).clip(1e-30))",
    TrainingLoss.CLASS_PROBABILITIES: "np.log(outputs.clip(1e-30))",
}
EVALUATE: Final = '''

def evaluate(model, rng{data}):
    """Return the model's {label} on new samples."""
    import numpy as np

    from zarathustra.scoring.metrics import EXACT_LOSSES, WHOLE_ROUND

    {unpacking} = generate(rng, {samples}{data})
    count, outputs = len(target), model(*inputs).reshape(-1, {width})
    outputs, target = {outputs}, np.asarray(target, float).reshape(len(outputs), -1)
    return {result}
'''


def find_metric(name: str) -> Metric:
    """Return the metric with this name, in the spelling of `--metric` or of an evaluator file."""
    wanted = name.lower().replace("-", "_")
    for metric in OFFERED_METRICS:
        if wanted in (metric.name, metric.option.replace("-", "_")):
            return metric
    raise Invalid(Reason.BAD_SETTING, f"the metric must be one of {OPTIONS}. For {name}, define evaluate(model, rng)")


def add_evaluate(evaluator: OwnFile, model: TorchModel, data: Sequence[Array], metric: Metric, samples: int) -> OwnFile:
    """Append an `evaluate` that scores `samples` generated samples. `data` is a result of `generate`."""
    generated = evaluator.run_seeded(bytes(16), lambda names, rng: names["generate"](rng, len(data[0])))
    if not isinstance(generated, tuple) or len(data) != len(model.example) + 1:
        why = f"with a metric, generate must return a tuple of the model's {len(model.example)} input(s) and the target"
        raise Invalid(Reason.BAD_EVALUATOR, why)
    with evaluator.explaining_errors():
        outputs = model(*data[:-1])
    if (loss := choose_training_loss(model, data, metric)) is None:
        found = f"an output of shape {outputs.shape}" if isinstance(outputs, np.ndarray) else "several outputs"
        needs = "equal shapes" if metric.is_regression else "class numbers (not one-hot rows), or 0 or 1 per output"
        raise Invalid(
            Reason.BAD_SHAPE,
            f"{metric.option} cannot compare {found} with a target of shape {data[-1].shape}: it needs {needs}. For "
            "anything else, define evaluate(model, rng)",
        )
    expression = metric.expression
    function = EVALUATE.format(
        label=metric.label,
        unpacking="inputs, target" if isinstance(generated[0], tuple) else "*inputs, target",
        samples=samples,
        data=", data" if evaluator.data else "",
        width=outputs[0].size if metric.is_regression else outputs.size // data[-1].size,
        outputs=TO_LOGITS.get(loss, "outputs"),
        result=f"({expression}).reshape(count, -1).mean(axis=1)" if metric.is_mean_loss else expression,
    )
    return replace(evaluator, source=f"{evaluator.source.rstrip()}\n{function}")


def check_pooled_outputs(evaluator: OwnFile, model: TorchModel, metric: Metric | None) -> Iterator[Finding]:
    """Warn if a metric that averages over classes takes several binary outputs of a sample as two classes."""
    if metric is None or metric.is_mean_loss or not metric.uses_top_class:
        return
    *inputs, target = generate_arrays(evaluator, EXAMPLE_ROWS)
    is_binary = model(*inputs).size == target.size
    if is_binary and target[0].size > 1:
        yield Finding(
            Rule.METRIC_MEANING,
            f"Your module has {target[0].size:,} binary outputs for each sample. {metric.option} pools them all, and "
            "averages the F1 of the two classes 0 and 1, which suits a mask. For tags, that also rewards the absent "
            "ones, and is far above scikit-learn's macro F1.",
            "To average over the tags, compute it in evaluate(model, rng).",
        )


def choose_training_loss(model: TorchModel, data: Sequence[Array], metric: Metric | None) -> TrainingLoss | None:
    """Return the loss that compares the module's output with the last generated array, or None if none fits."""
    *inputs, target = data
    if [one.shape[1:] for one in inputs] != [one.shape[1:] for one in model.example]:
        return None
    if not isinstance(outputs := model(*inputs), np.ndarray):
        return None
    loss = None if metric and metric.is_regression else _choose_class_loss(model, inputs, outputs, target)
    if loss or (metric and metric.is_classification):
        return loss
    return TrainingLoss.SQUARED_ERROR if outputs.squeeze().shape == target.squeeze().shape else None


def _choose_class_loss(model: TorchModel, inputs: list[Array], outputs: Array, target: Array) -> TrainingLoss | None:
    shape, labels = outputs.squeeze().shape, target.squeeze()
    is_one_hot = labels.ndim > 1 and (labels.sum(axis=-1) == 1).all()
    if shape == labels.shape and np.isin(labels, (0, 1)).all() and not is_one_hot:
        return TrainingLoss.BINARY_PROBABILITIES if _gives_probabilities(model, inputs) else TrainingLoss.BINARY_LOGITS
    # torch puts the classes of a sequence or an image on the second axis, so with equal sizes either could hold them.
    is_ambiguous = len(shape) > 2 and (shape[0], *shape[2:]) == labels.shape
    if shape[:-1] == labels.shape and np.isin(labels, range(shape[-1])).all() and not is_ambiguous:
        return TrainingLoss.CLASS_PROBABILITIES if _gives_probabilities(model, inputs) else TrainingLoss.CLASS_LOGITS
    return None


@torch.no_grad()
def _gives_probabilities(model: TorchModel, inputs: list[Array]) -> bool:
    """Return whether outputs stay within 0 and 1 for any weights. An untrained module's logits can do so by chance."""
    scrambled, generator = TorchModel(model.module, model.example), torch.Generator().manual_seed(0)
    for _ in range(8):
        for weight in scrambled.module.parameters():
            weight.copy_(3 * torch.randn(weight.shape, generator=generator))
        if (abs(scrambled(*inputs) - 0.5) > 0.5001).any():
            return False
    return True
