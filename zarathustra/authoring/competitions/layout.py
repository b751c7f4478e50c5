"""Fits the preprocessing, the architecture and the evaluator of a competition to its training rows."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, cast

import numpy as np

from zarathustra.authoring.templates.ceilings import (
    describe_open_architecture,
    describe_pretrained_architecture,
    import_own_model,
)
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding
from zarathustra.core.reasons import Reason
from zarathustra.datasets.categories import list_categories
from zarathustra.datasets.features import Features, Rows, drop_columns, find_labelled_rows, is_classification, take_rows
from zarathustra.datasets.sources import Table
from zarathustra.datasets.splits import Split, list_folds
from zarathustra.datasets.tables.table import find_column, fold_name
from zarathustra.datasets.tokens import read_tokenizer
from zarathustra.drafting.baselines.networks import OUTPUT, describe_network
from zarathustra.drafting.baselines.problem import LARGE_TABLE, Folds, sample_rows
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
from zarathustra.drafting.row_identity import derive_seed, hash_column, hash_inputs, identify_rows, number_equal_rows
from zarathustra.drafting.split_column import TRAIN, carry_over_subsets, keep_split, order_by_key, require_own_split
from zarathustra.drafting.splitting import leave_out_copies, require_training_rows, split_rows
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
from zarathustra.kinds.loading import load_table_and_split_keys
from zarathustra.kinds.registry import get_kind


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
    folds: Folds

    @property
    def public(self) -> Rows:
        """The rows of `training`, which are fewer than the split's if a data set cannot hold them all."""
        return self.split.public[-len(self.training.targets) :]


@dataclass(frozen=True)
class _Labelled:
    """A table and its usable `rows`, with `options` that spell its column names as it does.

    `classes` has a number for each usable row. `keys`, and the hashes of the `inputs`, cover all rows.
    """

    table: Table
    options: Options
    rows: Rows
    classes: Array | None
    keys: Array | None
    inputs: Array

    def number_related(self, rows: Rows) -> Array:
        """Return a number for each of these rows, which is the same for those that must stay in one validation fold."""
        return number_equal_rows(self.inputs[rows]) if self.keys is None else self.keys[rows]

    def hash_rows(self) -> tuple[Array, Array]:
        """Return the hashes of the usable rows' inputs and labels."""
        return self.inputs[self.rows], hash_column(self.table.columns[self.table.target])[self.rows]


def lay_out_within_limits(
    table: Table, keys: Array | None, options: Options
) -> tuple[Layout, Split, Sequence[Finding]]:
    """Split and encode a table. The limit on hidden rows depends on the features, which depend on the split.

    Also returns the split with the copies of public rows, which the layout's own leaves out, and findings.
    """
    labelled, most = _select_labelled(table, keys, options), MAX_ROWS
    rows, classes, options, inputs = labelled.rows, labelled.classes, labelled.options, labelled.inputs
    outputs = 1 + (len(options.other_targets) if classes is None else int(classes.max()))
    tokenizer = read_tokenizer(options.tokenizer) if options.tokenizer else b""
    labels = hash_column(table.columns[table.target])
    # With a saved split, the seed only orders the rows, and the public files must not depend on the hidden ones.
    seeding = rows if table.subsets is None else rows[table.subsets[rows] == TRAIN]
    seed = derive_seed(inputs[seeding], labels[seeding])
    while True:
        if table.subsets is None:
            require_own_split(options)
            sides = split_rows(
                rows, keys, options, inputs=inputs, classes=classes, most=most, outputs=outputs, seed=seed
            )
            sides = _keep_earlier_split(labelled, sides, most=most, outputs=outputs)
        else:
            sides = keep_split(rows, table.subsets, keys, options, inputs=inputs, most=most, outputs=outputs, seed=seed)
        require_training_rows(sides, options.minimums.training_rows)
        split, findings = leave_out_copies(sides, inputs, labels, options)
        layout = _lay_out(labelled, split, tokenizer)
        rows_and_bytes = {"rows": layout.training.stored_rows, "row_bytes": layout.training.row_bytes}
        allowed = count_scorable_rows(layout.architecture, layout.evaluator, **rows_and_bytes)
        if len(split.hidden) <= allowed:
            return layout, sides, findings
        most = min(allowed, most - 1)


def _keep_earlier_split(labelled: _Labelled, new: Split, *, most: int, outputs: int) -> Split:
    """Return the random split of an earlier version of this table, or else the `new` one."""
    rows, options = labelled.rows, labelled.options
    if not options.earlier_tables or labelled.keys is not None:
        return new
    if labelled.table.files:  # a folder's split table has no inputs
        return new
    hashes = labelled.hash_rows()
    identities = identify_rows(*hashes)
    for path in options.earlier_tables:
        with suppress(Invalid):  # it is another table, or too few of its hidden rows are left
            earlier = _select_labelled(*load_table_and_split_keys(path, options), options)
            if earlier.table.subsets is None:
                continue
            earlier_hashes = earlier.hash_rows()
            if np.array_equal(hashes, earlier_hashes):  # the same options repeat the split, and others ask for another
                return new
            earlier_subsets = earlier.table.subsets[earlier.rows]
            if (found := carry_over_subsets(identities, identify_rows(*earlier_hashes), earlier_subsets, new)) is None:
                continue
            subsets = np.full(len(labelled.inputs), TRAIN)
            subsets[rows] = found
            seed = derive_seed(*(column[found == TRAIN] for column in hashes))
            kept = keep_split(
                rows, subsets, None, options, inputs=labelled.inputs, most=most, outputs=outputs, seed=seed
            )
            note = f"kept from {path.name}, which has almost the same rows. Rows with new inputs are public"
            return replace(kept, notes={**kept.notes, "earlier split": note})
    return new


def lay_out_training_rows(table: Table, keys: Array | None, options: Options) -> Layout:
    """Encode a table whose rows are all public. Their order must be random, or that of their times."""
    labelled = _select_labelled(table, keys, options)
    related = labelled.number_related(labelled.rows)
    rows = labelled.rows[order_by_key(np.arange(len(related)), related, is_time=bool(options.time))]
    return _lay_out(labelled, Split(rows, rows[:0]), b"")


def _select_labelled(table: Table, keys: Array | None, options: Options) -> _Labelled:
    names, notes = list(table.columns), dict(table.notes)
    others = [find_column(name, names) for name in options.other_targets]
    weight = options.weight and find_column(options.weight, names)
    rows = select_complete_rows(
        table.columns, find_labelled_rows(table), other_targets=others, weight=weight, notes=notes
    )
    labels = table.columns[table.target][rows]
    if others and (options.has_classes or labels.dtype == object):
        raise Invalid(
            Reason.BAD_SETTING, "several targets must all be numeric: to predict classes, name one `target` (--target)"
        )
    has_classes = not others and is_classification(table, forced=options.has_classes)
    inputs = {name: values for name, values in table.columns.items() if name not in (table.target, weight, *others)}
    meaningful = {table.text, _find_time_column(table, options), *table.dates}
    return _Labelled(
        replace(table, notes=notes),
        replace(options, other_targets=others, weight=weight, has_classes=has_classes),
        rows,
        match_categories(list_categories(labels), labels) if has_classes else None,
        keys,
        hash_inputs(inputs, len(table.columns[table.target]), meaningful=meaningful),
    )


def _find_time_column(table: Table, options: Options) -> str | None:
    return next((name for name in table.columns if fold_name(name) == fold_name(options.time or "")), None)


def _lay_out(labelled: _Labelled, split: Split, tokenizer: bytes) -> Layout:
    """Encode the public rows of a split."""
    table, keys, options = labelled.table, labelled.keys, labelled.options
    options.progress(f"encoding {len(split.public):,} rows")
    labels = [*options.other_targets, *filter(None, [options.weight])]
    features = fit_features(
        drop_columns(table, labels),
        split.public,
        has_classes=options.has_classes,
        is_raw=not options.is_fixed,
        time=_find_time_column(table, options),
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
    public = split.public[-len(features.targets) :]
    training = attach_labels(features.inputs, fitted, take_rows(needed, public), table.target)
    architecture, own = _build_architecture_and_own_model(fitted, training, options)
    hidden = take_rows(needed, np.concatenate([split.leaderboard, split.hidden]))
    evaluator = _build_evaluator(fitted, training, hidden, table.target, options)
    folds = list_folds(len(public), labelled.number_related(public), is_by_time=bool(options.time))
    folds = [(rows, sample_rows(validation, LARGE_TABLE)) for rows, validation in folds]
    return Layout(split, features, fitted, columns, training, architecture, own, evaluator, folds)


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
