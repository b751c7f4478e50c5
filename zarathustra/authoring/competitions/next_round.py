"""Builds a follow-up competition. The last winner becomes the baseline, and the old test set becomes training data."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import numpy as np
from safetensors.numpy import load

from zarathustra.authoring.competitions.baseline import validate_references
from zarathustra.authoring.competitions.drafts import Draft, build_draft, review_draft, write_draft
from zarathustra.authoring.competitions.finished_round import FinishedRound, fetch_finished_round
from zarathustra.authoring.competitions.hidden_rows import (
    TEST_SET_IS,
    build_problem,
    check_test_set,
    check_texts,
    describe_rows,
    describe_test_set,
    encode_leaderboard,
    encode_rows,
)
from zarathustra.authoring.competitions.split_table import save_split
from zarathustra.authoring.templates.ceilings import upgrade_ops
from zarathustra.authoring.templates.folders import upgrade_engine
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.datasets.features import HEADER_BYTES, Rows, take_rows
from zarathustra.datasets.sources import Kind, Table, is_image_folder, load_cells
from zarathustra.datasets.splits import Split
from zarathustra.datasets.tables.table import SPLIT_COLUMN
from zarathustra.datasets.tokens import load_tokens
from zarathustra.drafting.baselines.validation import PseudoValues, Validation
from zarathustra.drafting.labels import (
    Encoded,
    leave_out_absent_classes,
    number_groups,
    select_complete_rows,
    to_encoded,
)
from zarathustra.drafting.memory import explaining_memory_errors
from zarathustra.drafting.options import Options
from zarathustra.drafting.parts import Parts, count_scorable_rows
from zarathustra.drafting.row_identity import derive_seed, hash_column
from zarathustra.drafting.split_column import keep_split, take_split_column
from zarathustra.drafting.splitting import find_keys, leave_out_copies, split_rows
from zarathustra.drafting.tensors import GROUP, INPUT, TARGET, WEIGHT
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.evaluators.token_stream import TOKENIZER
from zarathustra.formats.metadata import ANNOUNCEMENT_LINK, set_link
from zarathustra.formats.metadata import MAX_BYTES as MAX_METADATA_BYTES
from zarathustra.formats.model_file import read_model
from zarathustra.formats.preprocessing import (
    TEXT,
    Array,
    Columns,
    Media,
    PredictionFiles,
    Supervised,
    TextPreprocessing,
    apply_preprocessing,
    encode_target,
    is_present,
    list_targets,
    match_categories,
    parse_preprocessing,
)
from zarathustra.formats.strict_json import encode_document, parse_object
from zarathustra.formats.versions import EVALUATOR_11
from zarathustra.kinds.originals import attach_originals
from zarathustra.kinds.predictions.ids import has_columns, parse_column
from zarathustra.kinds.registry import get_kind
from zarathustra.kinds.text.baseline import validate_counts
from zarathustra.kinds.text.competition import leave_out_repeats, split_text
from zarathustra.kinds.text.model import encode_text
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.holdout import score_blocks
from zarathustra.sdk.competitions.sealing import load_secrets
from zarathustra.sdk.projects import folder as files

__all__ = ["FinishedRound", "fetch_finished_round", "init_next_round"]

REMARK: Final = "The validation rows are the last round's test set."


@explaining_memory_errors()
def init_next_round(folder: Path, last: FinishedRound, data: Path, options: Options) -> Draft:
    """Write a follow-up competition into a new folder, and its test set beside it. This is `project init --after`.

    The architecture, preprocessing and metric stay the same, and are written in today's formats. `options.holdout` is
    the share of the new data to hide, and the rest is added to the training data. If the project stores categories as
    integer codes, new categories in the added training rows get the next free codes.

    Raises Invalid if the data or the options are unusable, or if the folder is not empty or cannot be written.
    """
    files.require_empty(folder)
    if last.artefacts.spec.has_own_module and not last.artefacts.preprocessing:
        raise Invalid(Reason.BAD_SETTING, "the last round was on a module: pass --module again, and new rows as --test")
    if not last.artefacts.preprocessing:
        raise Invalid(Reason.BAD_DATA, "the last round has no preprocessing.json, so new data cannot be encoded for it")
    if not last.test_set:
        why = "the last round ended without a released test set, so it has no winner and no rows to pass on"
        raise Invalid(Reason.WRONG_PHASE, f"{why}: create a new competition from your data, without --after")
    architecture = upgrade_ops(upgrade_engine(last.artefacts.architecture))
    scoring = {name: value for name, value in last.evaluator.items() if name != "luck_rule"}  # each round has its own
    evaluator = encode_document({**scoring, "format": EVALUATOR_11})
    last = replace(last, artefacts=replace(last.artefacts, architecture=architecture, evaluator=evaluator))
    fitted = parse_preprocessing(last.artefacts.preprocessing)
    if isinstance(fitted, PredictionFiles):
        raise Invalid(
            Reason.BAD_SETTING, "the last round took predictions, so it has no model: use --predictions again"
        )
    options.progress(f"reading {data.name}")
    if isinstance(fitted, TextPreprocessing):
        parts = _build_next_round_from_text(last, fitted, data, options)
    else:
        parts = _build_next_round_from_rows(last, fitted, data, options)
    draft = review_draft(build_draft(parts, replace(options, secrets=load_secrets(folder))), options)
    draft = save_split(folder, data, draft, options)
    write_draft(folder, draft, options)
    return draft


def _build_next_round_from_rows(last: FinishedRound, fitted: Supervised, data: Path, options: Options) -> Parts:
    old, released = (_decode_data_set(content) for content in (last.artefacts.data, last.test_set))
    known, target = _concatenate_rows(old, released), fitted.target.name
    columns, notes = dict(_load_columns(fitted, data, options)), dict[str, str]()
    rows = np.flatnonzero(is_present(columns[target]))
    rows = select_complete_rows(columns, rows, other_targets=fitted.other_targets, weight=fitted.weight, notes=notes)
    capacity = (MAX_DATA_BYTES - HEADER_BYTES) // old.row_bytes
    allowed = count_scorable_rows(last.artefacts.architecture, last.evaluator, rows=capacity, row_bytes=old.row_bytes)
    keys = find_keys(columns, target, options)
    outputs = len(fitted.target.classes) or len(list_targets(fitted))
    inputs, labels = _hash_new_rows(fitted, columns, rows)
    seed = derive_seed(inputs, labels)
    marks = _load_marks(data, target, len(inputs), options)
    if marks.subsets is None:
        sides = split_rows(
            rows, keys, options, inputs=inputs, classes=None, most=allowed, is_first=False, outputs=outputs, seed=seed
        )
    else:
        sides = keep_split(rows, marks.subsets, keys, options, inputs=inputs, most=allowed, outputs=outputs, seed=seed)
    is_new_split = len(marks.lines) > 0 and marks.subsets is None and len(sides.public) > 0
    split, findings = _leave_out_known_rows(sides, inputs, labels, known, options)
    findings += check_texts(fitted, columns)
    notes |= split.notes
    if fitted.group:  # without --group, each new row is a group of its own
        groups = keys if options.group and keys is not None else np.arange(len(columns[target]))
        first = int(np.max(known.extras.get(GROUP, 0))) + 1
        ordered = np.concatenate([split.public, split.leaderboard, split.hidden])
        columns[fitted.group] = number_groups(groups, ordered, first=first)
    public = take_rows(columns, split.public[-capacity:])
    fitted = get_kind(fitted).extend(public)
    hidden = encode_rows(fitted, take_rows(columns, split.hidden), target, notes)
    training = _concatenate_rows(known, encode_rows(fitted, public, target, {}))
    if len(training.targets) > capacity:
        notes["too large"] = f"using the last {capacity:,} training rows, the most that a data set can hold"
        training = to_encoded({name: values[-capacity:] for name, values in training.tensors.items()})
    earlier, later = np.split(np.arange(len(known.targets)), [len(old.targets)])
    architecture = last.artefacts.architecture
    problem = build_problem(architecture, fitted, known, last.evaluator, [(earlier, later)])
    extended = build_problem(architecture, fitted, training, last.evaluator, [])
    check_test_set(extended, hidden, notes, min_rows=options.min_hidden_rows)
    inherited = _inherit_from_last_round(last, validate_references(problem, options.progress), options)
    inherited["evaluator"], absent = leave_out_absent_classes(
        last.evaluator, hidden, fitted.target.classes, notes, is_open=last.artefacts.spec.has_open_architecture
    )
    attachments: dict[str, bytes] = {}
    if isinstance(fitted, Media) and fitted.rows:
        fitted, attachments = _extend_originals(last, fitted, released, take_rows(columns, split.public))

    return Parts(
        **inherited,
        preprocessing=fitted,
        training=training.to_file(),
        test_set=hidden.to_file(),
        notes=describe_rows(training, hidden, options) | notes,
        findings=[*findings, *absent],
        leaderboard=encode_leaderboard(problem, take_rows(columns, split.leaderboard), target),
        attachments=attachments,
        split_lines=sides.renumber(marks.lines) if is_new_split else None,
    )


def _load_marks(data: Path, target: str, rows: int, options: Options) -> Table:
    """Return the `lines` and any `subsets` of the new rows. A folder has none, and neither has a sampled table."""
    if is_image_folder(data) or len((raw := load_cells(data, [target])).lines) != rows:
        return Table({}, target)
    is_marked = has_columns(raw.cells.column_names, [SPLIT_COLUMN])
    columns = {SPLIT_COLUMN: parse_column(raw, SPLIT_COLUMN, "text")[0]} if is_marked else {}
    return take_split_column(Table(columns, target, lines=raw.lines), options)


def _hash_new_rows(fitted: Supervised, columns: Columns, rows: Rows) -> tuple[Array, Array]:
    """Return hashes of the inputs and the labels of all rows, in the form in which the last round stores them."""
    target = columns[fitted.target.name]
    labels = np.zeros(len(target))
    classes = fitted.target.classes
    labels[rows] = match_categories(classes, target[rows]) if classes else encode_target(fitted, target[rows])
    return hash_column(apply_preprocessing(fitted, columns)), hash_column(labels)


def _leave_out_known_rows(
    split: Split, inputs: Array, labels: Array, known: Encoded, options: Options
) -> tuple[Split, list[Finding]]:
    """Run `leave_out_copies` with the last round's rows among the public ones."""
    old_rows = len(inputs) + np.arange(len(known.targets))
    inputs = np.append(inputs, hash_column(known.inputs))
    labels = np.append(labels, hash_column(known.targets.reshape(len(old_rows), -1)[:, 0]))
    found, findings = leave_out_copies(
        replace(split, public=np.append(split.public, old_rows)), inputs, labels, options
    )
    return replace(found, public=split.public), findings


def _extend_originals(
    last: FinishedRound, fitted: Media, released: Encoded, new: Columns
) -> tuple[Media, dict[str, bytes]]:
    """Pack the last round's public rows, its test set and the new public rows into one file."""
    kind = get_kind(fitted)
    parts = [kind.unpack(content) for content in last.artefacts.attachments.values()]
    parts += [kind.decode_rows(released.inputs, released.targets), new]
    columns = {name: np.concatenate([part[name] for part in parts]) for name in (fitted.name, fitted.target.name)}
    return attach_originals(fitted, columns, fitted.target.name)


def _build_next_round_from_text(last: FinishedRound, fitted: TextPreprocessing, data: Path, options: Options) -> Parts:
    if options.group or options.time:
        raise Invalid(Reason.BAD_SETTING, "a text takes no --group or --time: its end is hidden")
    old, released = load(last.artefacts.data), load(last.test_set)
    if TEXT not in old:
        raise _unknown_data_set_error()
    tokenizer = old[TOKENIZER].tobytes() if TOKENIZER in old else b""
    with TemporaryDirectory() as scratch:
        (path := Path(scratch, "tokenizer.json")).write_bytes(tokenizer)
        text = load_tokens(data, path if tokenizer else None)
    allowed = count_scorable_rows(last.artefacts.architecture, last.evaluator, rows=0, row_bytes=4 * fitted.length)
    public, hidden = split_text(fitted, text.tokens, options.holdout, most=allowed)
    public = np.concatenate([old[TEXT], released[TEXT], public])
    notes = dict(text.notes)
    hidden, findings = leave_out_repeats(public, hidden, fitted.length, notes)
    training, test_set = encode_text(fitted, public, tokenizer), encode_text(fitted, hidden)
    unit = last.artefacts.spec.evaluator.goals[0].unit
    references = validate_counts(old[TEXT], released[TEXT], fitted, unit=unit)
    return Parts(
        **_inherit_from_last_round(last, references, options),
        preprocessing=fitted,
        training=training,
        test_set=test_set,
        notes={"sequences": f"{training.rows:,} public, {test_set.rows:,} hidden", **notes},
        findings=[*text.secrets, *findings],
    )


def _inherit_from_last_round(
    last: FinishedRound, references: Mapping[str, PseudoValues], options: Options
) -> dict[str, Any]:
    validation = _score_last_best_model(last, references, options)
    old, metadata = last.artefacts, parse_object(last.artefacts.metadata, max_bytes=MAX_METADATA_BYTES)
    if description := metadata.get("description"):  # this round may be split in another way
        test_set = describe_test_set(options, old.architecture, last.evaluator, validation)
        lines = str(description).split("\n")
        metadata["description"] = "\n".join(test_set if line.startswith(TEST_SET_IS) else line for line in lines)
    return {
        "architecture": old.architecture,
        "base": old.base,
        "baseline": old.parameters,
        "evaluator": last.evaluator,
        "metadata": set_link(encode_document(metadata), ANNOUNCEMENT_LINK, None),
        "validation": validation,
    }


def _score_last_best_model(last: FinishedRound, references: Mapping[str, PseudoValues], options: Options) -> Validation:
    """Score the previous competition's best model on its test set, and add that to the reference models' scores."""
    name, old = "last winner" if last.has_winner else "last baseline", last.artefacts
    options.progress(f"validating: {name}")
    architecture = old.spec.architecture
    model, tensors = read_model(architecture, old.parameters, old.base)
    run = score_blocks(model, build_graph(model, tensors), old.spec.load_evaluator(last.test_set, BLOCKS))
    return Validation(last.evaluator["holdout"]["rows"], {**references, name: run.scores}, name, REMARK)


def _decode_data_set(content: bytes) -> Encoded:
    tensors = load(content)
    if tensors.keys() - {GROUP, WEIGHT} != {INPUT, TARGET}:
        raise _unknown_data_set_error()
    return to_encoded(tensors)


def _concatenate_rows(first: Encoded, second: Encoded) -> Encoded:
    if first.tensors.keys() != second.tensors.keys():
        raise _unknown_data_set_error()
    return to_encoded({name: np.concatenate([values, second.tensors[name]]) for name, values in first.tensors.items()})


def _unknown_data_set_error() -> Invalid:
    return Invalid(Reason.BAD_DATA, "the last round's data set was not written by `project init`")


def _load_columns(fitted: Supervised, data: Path, options: Options) -> Columns:
    """Read the inputs, the target and the --group or --time column, with the types that they had in training."""
    target, kind = fitted.target, get_kind(fitted)
    types: dict[str, Kind] = {target.name: "number" if all(map(_is_number, target.classes)) else "text"}
    types |= dict.fromkeys((*fitted.other_targets, *filter(None, [fitted.weight])), "number")

    def read(extra: Mapping[str, Kind]) -> Columns:
        return kind.read_labelled(data, {**extra, **types}, options.decimal)

    key = options.group or options.time
    if key is None or key.casefold() in map(str.casefold, [target.name, *kind.input_names]):
        return read({})
    if options.time:
        with suppress(Invalid):
            return read({key: "number"})
    return read({key: "date" if options.time else "text"})


def _is_number(text: str) -> bool:
    return text.lstrip("-").replace(".", "", 1).isdecimal()
