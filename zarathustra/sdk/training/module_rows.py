"""`ModuleRows`: the training and validation rows of a competition on an owner's module, as torch tensors."""

from collections.abc import Callable, Mapping
from os import PathLike
from pathlib import Path
from typing import Any, Final

import numpy as np
import torch
from torch import Tensor

from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro
from zarathustra.files.user_files import read_file
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.spec import ProjectSpec
from zarathustra.scoring.holdout import OUT_OF_RANGE, score_rows
from zarathustra.sdk.projects.folder import ARCHITECTURE, DATA, EVALUATOR, METADATA

VALIDATION_SHARE: Final = 0.1  # unless the owner published validation rows
OTHER_PROJECT: Final = "this folder is not a competition on an owner's module: its train.py shows how to read its data"


class ModuleRows:
    """The public rows of a competition from `create_competition(module=…)`, for training scripts. It needs no network.

    Indexing it with row numbers returns a dict of tensors, by the owner's column names.

    Attributes:
        training: The numbers of the training rows.
        validation: Those of the owner's validation rows, or else of the last tenth.
        is_validation_new: Whether the owner says that the baseline was not trained on the validation rows.
        inputs: The columns that the result of `load_module` takes, in order. With `loss=`, the targets are among them.
        tokenizer: The tokenizer's name on Hugging Face, or "".
        classes: The class names, in the order of their numbers, if the owner gave any.
        measure: The competition's metric, whose `format_score` shows a score in its unit.

    Raises:
        Invalid: A file is missing or malformed, or this is another kind of project.

    Example:
        rows = zarathustra.ModuleRows("project-2")
        batch = rows[rows.training[:32]]
        logits = model(batch["input_ids"], batch["attention_mask"]).logits
    """

    def __init__(self, folder: str | PathLike[str]) -> None:
        def read(name: str) -> bytes:
            return read_file(Path(folder, name), max_bytes=MAX_DATA_BYTES)

        spec = ProjectSpec(
            architecture=read(ARCHITECTURE), evaluator=read(EVALUATOR), metadata=read(METADATA), preprocessing=b""
        )
        if not (spec.has_own_module and spec.is_competition):
            raise Invalid(Reason.BAD_ARGUMENT, OTHER_PROJECT)
        architecture, about = spec.fixed_architecture, spec.metadata.dataset
        self._evaluator = spec.load_evaluator(read(DATA), BLOCKS)
        self._columns = self._evaluator.data.tensors if self._evaluator.data else {}
        self.inputs = tuple(item.id for item in architecture.inputs)
        self._takes = dict(zip(self.inputs, architecture.takes, strict=True))
        self.tokenizer, self.classes, self.measure = about.tokenizer, about.classes, spec.measure

        count = len(self._columns[self.inputs[0]])
        self.is_validation_new = 0 < about.validation_rows < count
        held_out = about.validation_rows if self.is_validation_new else max(1, round(VALIDATION_SHARE * count))
        self.training, self.validation = torch.arange(count - held_out), torch.arange(count - held_out, count)

    def __getitem__(self, rows: Any) -> dict[str, Tensor]:
        batch = {}
        for name, values in self._select(rows).items():
            if taken := self._takes.get(name):
                batch[name] = values.reshape(len(values), *taken.shape).astype(taken.dtype)
            else:
                batch[name] = values.astype(np.float32 if values.dtype.kind == "f" else np.int64)
        return {name: torch.from_numpy(values) for name, values in batch.items()}

    def get_targets(self, rows: Any) -> tuple[Tensor, Tensor]:
        """Return these rows' targets as rows × columns, and each row's weight, which is 1 by default."""
        samples = self._select(rows)
        (targets,), weights = self._evaluator.compute_targets(samples), self._evaluator.compute_weights(samples)
        weights = np.ones(len(targets)) if weights is None else weights.ravel()
        return torch.tensor(targets).float(), torch.tensor(weights).float()

    @torch.no_grad()
    def score(self, predict: Callable[[Mapping[str, Tensor]], Tensor], rows: Any, *, batch_size: int = 16) -> Micro:
        """Return the score that a model would get if these rows were the test set. Higher is always better.

        Args:
            predict: Returns the model's outputs for a dict of tensors. With `loss=`, it returns each row's loss.
            rows: The row numbers, such as `validation`.
            batch_size: The number of rows in each call.
        """
        batches = torch.split(torch.as_tensor(rows), batch_size)
        outputs = torch.cat([predict(self[batch]).reshape(len(batch), -1).cpu() for batch in batches]).double().numpy()
        if not np.isfinite(outputs).all():
            return OUT_OF_RANGE[0]
        samples = self._select(rows)
        (targets,) = self._evaluator.compute_targets(samples)
        return score_rows(self._evaluator.goals[0], outputs, targets, self._evaluator.compute_weights(samples))

    def _select(self, rows: Any) -> dict[str, Any]:
        chosen = rows if isinstance(rows, slice) else np.atleast_1d(np.asarray(rows))
        return {name: values[chosen] for name, values in self._columns.items()}
