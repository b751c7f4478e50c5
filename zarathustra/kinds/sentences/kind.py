"""The kind of data for sentences."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import numpy as np

from zarathustra.formats.evaluators.evaluator import Evaluator
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.formats.preprocessing import (
    Array,
    Columns,
    SentencePreprocessing,
    Supervised,
    Target,
)
from zarathustra.formats.preprocessing.sentences import parse_tokenizer
from zarathustra.kinds.base import Inputs, MediaKind, PublicData, RowKind
from zarathustra.kinds.previews.schema import Preview
from zarathustra.kinds.sentences.script import SENTENCE_GUIDE, build_sentence_script
from zarathustra.starter_kit.problem import list_names
from zarathustra.starter_kit.scripts import Script

if TYPE_CHECKING:
    from zarathustra.datasets.features import EncodingOptions
    from zarathustra.datasets.tables.table import Kind as ColumnType
    from zarathustra.datasets.tables.table import Table
    from zarathustra.drafting.baselines.problem import Candidates, Problem
    from zarathustra.drafting.baselines.validation import Progress
    from zarathustra.drafting.options import Options
    from zarathustra.scoring.onnx_export.graph import GraphBuilder


class SentenceKind(MediaKind[SentencePreprocessing]):
    """One text for each row, which a model gets as padded token ids."""

    options = (*RowKind.options, "tokenizer")
    guide = SENTENCE_GUIDE
    roles_error = f"{RowKind.roles_error}. For sentences, use `predictions=True` (--predictions)"
    has_pretrained_models = True

    @staticmethod
    def recognizes_folder(folder: Path) -> bool:
        from zarathustra.kinds.sentences.files import is_text_folder

        return is_text_folder(folder)

    @staticmethod
    def load_folder(folder: Path, options: Options | None) -> Table:
        from zarathustra.kinds.sentences.files import load_text_table

        return load_text_table(folder)

    @staticmethod
    def recognizes(table: Table, *, is_raw: bool) -> bool:
        return table.text is not None and is_raw

    @staticmethod
    def fit(table: Table, inputs: Columns, target: Target, rules: EncodingOptions, notes: dict[str, str]) -> Supervised:
        from zarathustra.kinds.sentences.fitting import fit_sentences

        name, unscaled = str(table.text), replace(target, mean=0.0, scale=1.0)
        return fit_sentences(clean_text(name), inputs[name], unscaled, rules.tokenizer, notes)

    @property
    def input_shape(self) -> tuple[int, ...]:
        return (self.fitted.length,)

    @property
    def input_bytes(self) -> int | None:
        return 8 * self.fitted.length

    @property
    def vocabulary(self) -> int:
        return self.fitted.vocabulary

    def describe_source(self) -> str:
        return f"the text in {list_names(self.input_names)}, as up to {self.fitted.length} tokens"

    def describe_inputs(self, shape: Sequence[int]) -> str:
        return f"the text in {self.fitted.name}, as {self.fitted.length} tokens"

    def read_inputs(self, rows: Any) -> Inputs:
        from zarathustra.kinds.sentences.inputs import read_sentences

        columns, files = read_sentences(self.fitted, rows)
        ((name, texts),) = columns.items()
        empty = sum(not text for text in texts.tolist())
        return Inputs(columns, files, {}, [f"{name}: {empty} of {len(texts)} rows have no text"] if empty else [])

    def read_labelled(self, data: Path, types: Mapping[str, ColumnType], decimal: str | None) -> Columns:
        from zarathustra.kinds.sentences.inputs import read_labelled_sentences

        return read_labelled_sentences(self.fitted, data, types, decimal)

    def pack(self, columns: Columns, targets: Array, max_bytes: int) -> bytes:
        from zarathustra.kinds.sentences.originals import pack_sentences

        return pack_sentences(self.fitted, columns[self.fitted.name], targets)

    def unpack(self, content: bytes) -> Columns:
        from zarathustra.kinds.sentences.originals import unpack_sentences

        return unpack_sentences(self.fitted, content)

    def decode_inputs(self, inputs: Array) -> Array:
        return np.array(parse_tokenizer(self.fitted.tokenizer).decode_batch(inputs.tolist()), object)

    def build_candidates(self, problem: Problem, progress: Progress) -> Candidates:
        from zarathustra.drafting.baselines.linear_candidates import LinearCandidates
        from zarathustra.kinds.sentences.baseline import BagOfTokens

        return LinearCandidates(problem, BagOfTokens(problem, self.fitted))

    def build_script(self, architecture: OpenArchitecture, evaluator: Evaluator) -> Script | None:
        if not (item := architecture.inputs[0]).is_integer:
            return super().build_script(architecture, evaluator)
        return build_sentence_script(self.fitted, evaluator.goals[0].definition, item.id)

    def build_starter_files(self, data: bytes) -> dict[str, bytes]:
        return {"tokenizer.json": self.fitted.tokenizer.encode()}

    def preview(self, data: PublicData) -> Preview:
        from zarathustra.kinds.sentences.preview import preview_sentences

        return preview_sentences(self.fitted, data.arrays, data.attachment)

    def add_onnx_inputs(self, graph: GraphBuilder, properties: dict[str, str]) -> str:
        doc = f"token ids, padded on the right with {self.fitted.padding}"
        return graph.add_input("input_ids", np.int64, self.input_shape, doc=doc)

    def export_tokenizer(self) -> str:
        from zarathustra.kinds.sentences.export import export_tokenizer

        return export_tokenizer(self.fitted)
