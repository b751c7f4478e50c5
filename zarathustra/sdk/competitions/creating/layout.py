"""Fits the preprocessing, the architecture and the evaluator of a competition to its training rows."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, cast

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.categories import list_categories
from zarathustra.datasets.features import Features, Rows, drop_columns, find_labelled_rows, is_classification, take_rows
from zarathustra.datasets.sources import Table
from zarathustra.datasets.splits import Split
from zarathustra.datasets.tables.table import find_column, fold_name
from zarathustra.datasets.tokens import read_tokenizer
from zarathustra.drafting.baselines.networks import OUTPUT, describe_network
from zarathustra.drafting.labels import (
    Encoded,
    attach_labels,
    choose_group_name,
    encode_targets,
    number_groups,
    select_complete_rows,
)
from zarathustra.drafting.metric_choice import choose_scoring
from zarathustra.drafting.options import Options
from zarathustra.drafting.parts import count_scorable_rows, describe_scoring, measure_target_scale
from zarathustra.drafting.split_column import keep_split
from zarathustra.drafting.splitting import require_training_rows, split_rows
from zarathustra.drafting.tensors import INPUT, TARGET, WEIGHT
from zarathustra.formats.architecture import Input
from zarathustra.formats.evaluators.holdout import MAX_ROWS
from zarathustra.formats.open_architecture import Output
from zarathustra.formats.preprocessing import (
    Array,
    Columns,
    Supervised,
    is_unscaled,
    match_categories,
)
from zarathustra.kinds.fitting import fit_features
from zarathustra.kinds.registry import get_kind
from zarathustra.sdk.competitions.creating.split_seed import choose_seed
from zarathustra.sdk.templates.ceilings import (
    describe_open_architecture,
    describe_pretrained_architecture,
    import_own_model,
)


@dataclass(frozen=True)
class Layout:
    """A split of the table, its encoded training rows, and the architecture and evaluator that fit them."""

    split: Split
    features: Features
    preprocessing: Supervised
    columns: Columns  # of all rows, with the group numbers
    training: Encoded
    architecture: bytes
    own_model: bytes
    evaluator: Mapping[str, Any]

    @property
    def public(self) -> Rows:
        """The rows of `training`, which are fewer than the split's if a data set cannot hold them all."""
        return self.split.public[-len(self.training.targets) :]


def lay_out_within_limits(table: Table, keys: Array | None, options: Options) -> Layout:
    """Split and encode a table. The limit on hidden rows depends on the features, which depend on the split."""
    names, notes = list(table.columns), dict(table.notes)
    others = [find_column(name, names) for name in options.other_targets]
    weight = options.weight and find_column(options.weight, names)
    rows = select_complete_rows(
        table.columns, find_labelled_rows(table), other_targets=others, weight=weight, notes=notes
    )
    table, labels = replace(table, notes=notes), table.columns[table.target][rows]
    if others and (options.has_classes or labels.dtype == object):
        raise Invalid(
            Reason.BAD_SETTING, "several targets must all be numeric: to predict classes, name one `target` (--target)"
        )
    has_classes = not others and is_classification(table, forced=options.has_classes)
    classes = match_categories(list_categories(labels), labels) if has_classes else None
    options, most = replace(options, other_targets=others, weight=weight, has_classes=has_classes), MAX_ROWS
    outputs = 1 + (len(others) if classes is None else int(classes.max()))
    tokenizer = read_tokenizer(options.tokenizer) if options.tokenizer else b""
    inputs = {name: values for name, values in table.columns.items() if name != table.target}
    seed = choose_seed(labels if classes is None else classes, inputs, has_classes=has_classes)
    while True:
        if table.subsets is None:
            split = split_rows(rows, keys, options, classes=classes, most=most, outputs=outputs, seed=seed)
        else:
            split = keep_split(rows, table.subsets, keys, options, most=most, outputs=outputs, seed=seed)
        require_training_rows(split, options.minimums.training_rows)
        layout = _lay_out(table, keys, split, options, tokenizer)
        rows_and_bytes = {"rows": layout.training.stored_rows, "row_bytes": layout.training.row_bytes}
        allowed = count_scorable_rows(layout.architecture, layout.evaluator, **rows_and_bytes)
        if len(split.hidden) <= allowed:
            return layout
        most = min(allowed, most - 1)


def _lay_out(table: Table, keys: Array | None, split: Split, options: Options, tokenizer: bytes) -> Layout:
    """Encode the public rows of a split. The column names in `options` are spelled as in the table."""
    options.progress(f"encoding {len(split.public):,} rows")
    labels = [*options.other_targets, *filter(None, [options.weight])]
    features = fit_features(
        drop_columns(table, labels),
        split.public,
        has_classes=options.has_classes,
        is_raw=not options.is_fixed,
        time=next((name for name in table.columns if fold_name(name) == fold_name(options.time or "")), None),
        extra_bytes=4 * (len(labels) + 1 if options.group else len(labels)),
        tokenizer=tokenizer,
    )
    columns = dict(table.columns)
    group = choose_group_name(columns) if options.group else None
    fitted = get_kind(cast(Supervised, features.preprocessing)).add_roles(options, group)
    if fitted.group and keys is not None:
        columns[fitted.group] = number_groups(keys, np.concatenate([split.public, split.leaderboard, split.hidden]))
    needed = {
        name: values for name, values in columns.items() if name in (table.target, *labels) or name not in table.columns
    }
    public = take_rows(needed, split.public[-len(features.targets) :])
    training = attach_labels(features.inputs, fitted, public, table.target)
    architecture, own = _build_architecture_and_own_model(fitted, training, options)
    hidden = take_rows(needed, np.concatenate([split.leaderboard, split.hidden]))
    evaluator = _build_evaluator(fitted, training, hidden, table.target, options)
    return Layout(split, features, fitted, columns, training, architecture, own, evaluator)


def _build_evaluator(
    fitted: Supervised, training: Encoded, hidden: Columns, target: str, options: Options
) -> dict[str, Any]:
    targets = training.targets
    if not fitted.target.classes:  # a hidden zero or negative number also rules out some metrics
        targets = np.concatenate([targets, encode_targets(fitted, hidden, target)])
    scoring = choose_scoring(
        fitted.target,
        targets,
        metric=options.metric,
        positive_class=options.positive_class,
        weight=WEIGHT if options.weight else None,
        is_raw=is_unscaled(fitted),
        has_prize=options.prize is not None,
    )
    labels = {TARGET: targets[0].size, **dict.fromkeys(training.extras, 1)}
    return describe_scoring(INPUT, {"labels": labels}, {"target": TARGET, **scoring})


def _build_architecture_and_own_model(fitted: Supervised, training: Encoded, options: Options) -> tuple[bytes, bytes]:
    """Return the competition's architecture file, and the owner's converted model (empty if there is none)."""
    shape, classes, targets = training.inputs.shape[1:], len(fitted.target.classes), training.targets
    if options.model is None and not is_unscaled(fitted):
        return describe_network(shape, classes), b""
    output = (
        Output(OUTPUT, (classes,)) if classes else Output(OUTPUT, (targets[0].size,), measure_target_scale(targets))
    )
    kind = get_kind(fitted)
    item = Input(INPUT, shape, kind.vocabulary > 0, kind.vocabulary)
    if kind.has_pretrained_models:
        architecture = describe_pretrained_architecture(item, [output])
    else:
        architecture = describe_open_architecture([item], [output])
    if options.model is None:
        return architecture, b""
    options.progress("importing your model")
    return import_own_model(options.model, architecture, rows=training.inputs, preprocessing=fitted, targets=targets)
