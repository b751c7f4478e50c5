"""The kind of data for tables."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from zarathustra.drafting.tensors import INPUT
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.formats.evaluators.evaluator import Evaluator
from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.formats.preprocessing import (
    Array,
    Columns,
    RawPreprocessing,
    Supervised,
    Tabular,
    Target,
    count_unseen,
    list_features,
)
from zarathustra.kinds.base import Inputs, PublicData, RowKind, to_source
from zarathustra.kinds.previews.schema import Preview
from zarathustra.kinds.table.script import build_table_script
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


class TableKind(RowKind[Tabular]):
    """A table, which is raw if any model can enter, and standardized for a fixed architecture."""

    options = (*RowKind.options, "weight", "other_targets")

    @staticmethod
    def recognizes(table: Table, *, is_raw: bool) -> bool:
        return True

    @staticmethod
    def fit(table: Table, inputs: Columns, target: Target, rules: EncodingOptions, notes: dict[str, str]) -> Supervised:
        from zarathustra.kinds.table.fitting import fit_table

        return fit_table(table, inputs, target, rules, notes)

    @property
    def input_names(self) -> list[str]:
        return list(dict.fromkeys(column.name for column in self.fitted.columns))

    @property
    def input_shape(self) -> tuple[int, ...]:
        return (len(list_features(self.fitted)),)

    @property
    def input_bytes(self) -> int | None:
        return 4 * self.input_shape[0]

    @property
    def _raw(self) -> RawPreprocessing | None:
        return self.fitted if isinstance(self.fitted, RawPreprocessing) else None

    def describe_source(self) -> str:
        names = self.input_names
        return f"{len(names):,} columns: {list_names(names)}" if len(names) > 1 else list_names(names)

    def describe_inputs(self, shape: Sequence[int]) -> str:
        seconds = sum(one.part == "second" for one in self._raw.columns) if self._raw else 0
        return super().describe_inputs([shape[0] - seconds])

    def describe_unseen(self, columns: Columns) -> dict[str, str]:
        from zarathustra.datasets.features import format_count

        unseen = count_unseen(self.fitted, columns)
        counts = ", ".join(f"{name} ({format_count(count)})" for name, count in unseen.items())
        how = "count as missing" if self._raw else "are encoded as zeros"
        return {"other values": f"new or rare categories in the test set {how}: {counts}"} if unseen else {}

    def add_roles(self, options: Options, group: str | None) -> Supervised:
        if self._raw:
            return replace(self._raw, group=group, weight=options.weight, other_targets=tuple(options.other_targets))
        super().add_roles(options, group)  # rejects weights and other targets
        return replace(self.fitted, group=group)

    def extend(self, columns: Columns) -> Supervised:
        from zarathustra.kinds.table.fitting import add_categories

        if not self._raw:
            return self.fitted
        return replace(self._raw, columns=tuple(add_categories(one, columns[one.name]) for one in self._raw.columns))

    def read_inputs(self, rows: Any) -> Inputs:
        from zarathustra.datasets.sources import load_fitted_table
        from zarathustra.kinds.table.category_counts import check_categories

        table = load_fitted_table(source := to_source(rows), self.fitted)
        return Inputs(table.columns, (), *check_categories(self.fitted, table.columns, source), table.ambiguous)

    def read_labelled(self, data: Path, types: Mapping[str, ColumnType], decimal: str | None) -> Columns:
        from zarathustra.datasets.sources import load_fitted_rows

        return load_fitted_rows(data, self.fitted, types, decimal=decimal)

    def build_candidates(self, problem: Problem, progress: Progress) -> Candidates:
        from zarathustra.kinds.table.baseline import TableCandidates

        return TableCandidates(problem, self._raw) if self._raw else super().build_candidates(problem, progress)

    def build_script(self, architecture: OpenArchitecture, evaluator: Evaluator) -> Script | None:
        if not self._raw or evaluator.data is None or architecture.inputs[0].is_integer:
            return super().build_script(architecture, evaluator)
        return build_table_script(self._raw, evaluator.goals[0].definition, rows=evaluator.data.rows)

    def build_starter_files(self, data: bytes) -> dict[str, bytes]:
        from zarathustra.kinds.table.files import write_rows

        return write_rows(self.fitted, read_arrays(data))

    def matches(self, arrays: Mapping[str, Array]) -> bool:
        return super().matches(arrays) and arrays[INPUT].shape[1:] == self.input_shape

    def preview(self, data: PublicData) -> Preview:
        from zarathustra.kinds.table.preview import preview_table

        return preview_table(self.fitted, data.arrays, is_approximate=data.is_approximate)

    def add_onnx_inputs(self, graph: GraphBuilder, properties: dict[str, str]) -> str:
        from zarathustra.kinds.table.export import add_table_preprocessing, list_dates

        properties["dates"] = json.dumps(list_dates(self.fitted), ensure_ascii=False)
        return add_table_preprocessing(graph, self.fitted)
