"""The kind of data for images."""

from __future__ import annotations

from collections.abc import Mapping
from math import prod
from pathlib import Path
from typing import TYPE_CHECKING, Any

from zarathustra.drafting.tensors import TARGET
from zarathustra.formats.evaluators.evaluator import Evaluator
from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.formats.preprocessing import (
    Array,
    Columns,
    ImagePreprocessing,
    Supervised,
    Target,
    apply_preprocessing,
)
from zarathustra.kinds.base import Inputs, MediaKind, PublicData, RowKind, to_source
from zarathustra.kinds.images.script import PHOTO_GUIDE, build_photo_script
from zarathustra.kinds.previews.schema import Preview
from zarathustra.starter_kit.open_training import build_torch_script
from zarathustra.starter_kit.scripts import Script

if TYPE_CHECKING:
    from zarathustra.datasets.features import EncodingOptions
    from zarathustra.datasets.tables.table import Kind as ColumnType
    from zarathustra.datasets.tables.table import Table
    from zarathustra.drafting.baselines.problem import Candidates, Problem
    from zarathustra.drafting.baselines.validation import Progress
    from zarathustra.drafting.options import Options
    from zarathustra.scoring.onnx_export.graph import GraphBuilder


class ImageKind(MediaKind[ImagePreprocessing]):
    """One image for each row. Its pixels stay bytes if any model can enter, and are otherwise scaled from 0 to 1."""

    options = (*RowKind.options, "image_size")
    guide = PHOTO_GUIDE

    @staticmethod
    def recognizes_folder(folder: Path) -> bool:
        return True  # `load_folder` says what an unusable folder lacks

    @staticmethod
    def load_folder(folder: Path, options: Options | None) -> Table:
        from zarathustra.kinds.images.files import PhotoSize, load_image_table

        if options is None or (options.image_size is None and (options.is_fixed or options.model is not None)):
            return load_image_table(folder)  # at the small size that a fixed network or an owner's model has
        return load_image_table(folder, PhotoSize(options.holdout, options.image_size))

    @staticmethod
    def recognizes(table: Table, *, is_raw: bool) -> bool:
        return any(values.ndim > 2 for name, values in table.columns.items() if name != table.target)

    @staticmethod
    def fit(table: Table, inputs: Columns, target: Target, rules: EncodingOptions, notes: dict[str, str]) -> Supervised:
        from zarathustra.kinds.images.fitting import fit_images

        return fit_images(inputs, target, is_raw=rules.is_raw)

    @property
    def input_shape(self) -> tuple[int, ...]:
        return self.fitted.shape

    @property
    def input_bytes(self) -> int | None:
        # The baseline and the contributors get all raw images, and only the operators' copy is a sample.
        return None if self.fitted.is_raw else 2 * prod(self.fitted.shape)

    @property
    def has_pretrained_models(self) -> bool:
        return self.fitted.is_raw

    @property
    def has_originals(self) -> bool:
        return self.fitted.is_raw and self.fitted.shape[0] in (1, 3)

    def describe_source(self) -> str:
        channels, height, width = self.fitted.shape
        return f"{'greyscale' if channels == 1 else 'colour'} images of {width} × {height} pixels"

    def read_inputs(self, rows: Any) -> Inputs:
        from zarathustra.kinds.images.inputs import read_images

        return Inputs(*read_images(self.fitted, to_source(rows)), {}, ())

    def read_labelled(self, data: Path, types: Mapping[str, ColumnType], decimal: str | None) -> Columns:
        from zarathustra.kinds.images.inputs import read_labelled_images

        return read_labelled_images(self.fitted, data, types[self.fitted.target.name])

    def pack(self, columns: Columns, targets: Array, max_bytes: int) -> bytes:
        from zarathustra.kinds.images.originals import pack_images

        return pack_images(self.fitted, apply_preprocessing(self.fitted, columns), targets, max_bytes)

    def unpack(self, content: bytes) -> Columns:
        from zarathustra.kinds.images.originals import unpack_images

        return self.decode_rows(*unpack_images(self.fitted, content))

    def decode_inputs(self, inputs: Array) -> Array:
        if inputs.shape[1] == 1:
            return inputs[:, 0]
        return inputs.transpose(0, 2, 3, 1) if self.fitted.channels_last else inputs

    def build_candidates(self, problem: Problem, progress: Progress) -> Candidates:
        from zarathustra.drafting.baselines.linear_candidates import LinearCandidates
        from zarathustra.kinds.images.baseline import ImagePatches

        if not self.fitted.is_raw:
            return super().build_candidates(problem, progress)
        return LinearCandidates(problem, ImagePatches(problem))

    def build_script(self, architecture: OpenArchitecture, evaluator: Evaluator) -> Script | None:
        if not self.fitted.is_raw or architecture.inputs[0].is_integer:
            return super().build_script(architecture, evaluator)
        metric, scale = evaluator.goals[0].definition, " / 255"  # a submitted module gets pixels from 0 to 1
        return build_photo_script(self.fitted, metric) or build_torch_script(architecture, metric.name, scale)

    def preview(self, data: PublicData) -> Preview:
        from zarathustra.kinds.previews.arrays import preview_data_set

        return preview_data_set(data.arrays, data.evaluator, {TARGET: self.fitted.target})

    def add_onnx_inputs(self, graph: GraphBuilder, properties: dict[str, str]) -> str:
        from zarathustra.kinds.images.export import add_image_preprocessing

        return add_image_preprocessing(graph, self.fitted)
