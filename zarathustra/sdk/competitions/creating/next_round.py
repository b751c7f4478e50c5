"""Builds a follow-up competition. The last winner becomes the baseline, and the old test set becomes training data."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import numpy as np
from safetensors.numpy import load

from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.datasets.features import HEADER_BYTES, take_rows
from zarathustra.datasets.sources import Kind
from zarathustra.datasets.tokens import load_tokens
from zarathustra.drafting.baselines.validation import PseudoValues, Validation
from zarathustra.drafting.labels import Encoded, number_groups, select_complete_rows, to_encoded
from zarathustra.drafting.memory import explaining_memory_errors
from zarathustra.drafting.options import Options
from zarathustra.drafting.parts import Parts, count_scorable_rows
from zarathustra.drafting.splitting import find_keys, split_rows
from zarathustra.drafting.tensors import GROUP, INPUT, TARGET, WEIGHT
from zarathustra.formats.evaluators.holdout import BLOCKS
from zarathustra.formats.evaluators.token_stream import TOKENIZER
from zarathustra.formats.metadata import ANNOUNCEMENT_LINK, set_link
from zarathustra.formats.metadata import MAX_BYTES as MAX_METADATA_BYTES
from zarathustra.formats.model_file import read_model
from zarathustra.formats.preprocessing import (
    TEXT,
    Columns,
    Media,
    PredictionFiles,
    Supervised,
    TextPreprocessing,
    is_present,
    list_targets,
    match_categories,
    parse_preprocessing,
)
from zarathustra.formats.strict_json import encode_document, parse_object
from zarathustra.formats.versions import EVALUATOR_11
from zarathustra.kinds.originals import attach_originals
from zarathustra.kinds.registry import get_kind
from zarathustra.kinds.text.baseline import validate_counts
from zarathustra.kinds.text.competition import check_text_overlap, split_text
from zarathustra.kinds.text.model import encode_text
from zarathustra.scoring.engines import build_graph
from zarathustra.scoring.holdout import score_blocks
from zarathustra.sdk.competitions.creating.baseline import validate_references
from zarathustra.sdk.competitions.creating.drafts import Draft, build_draft, write_draft
from zarathustra.sdk.competitions.creating.finished_round import FinishedRound, fetch_finished_round
from zarathustra.sdk.competitions.creating.hidden_rows import (
    TEST_SET_IS,
    build_problem,
    check_test_set,
    count_duplicates,
    describe_rows,
    describe_test_set,
    encode_leaderboard,
    encode_rows,
)
from zarathustra.sdk.competitions.creating.split_seed import choose_seed
from zarathustra.sdk.competitions.sealing import load_secrets
from zarathustra.sdk.projects import folder as files
from zarathustra.sdk.templates.ceilings import upgrade_ops
from zarathustra.sdk.templates.folders import upgrade_engine

__all__ = ["FinishedRound", "fetch_finished_round", "init_next_round"]

MAX_EXTRA_DUPLICATES: Final = 0.2  # fraction of the hidden rows, on top of the last round's fraction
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
    evaluator = encode_document({**last.evaluator, "format": EVALUATOR_11})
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
    draft = build_draft(parts, replace(options, secrets=load_secrets(folder)))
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
    labels = columns[target][rows]
    labels = match_categories(fitted.target.classes, labels) if fitted.target.classes else labels
    seed = choose_seed(labels, columns, has_classes=bool(fitted.target.classes))
    split = split_rows(rows, keys, options, classes=None, most=allowed, is_first=False, outputs=outputs, seed=seed)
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
    warnings = check_test_set(extended, hidden, notes, min_rows=options.min_hidden_rows)
    repeated = count_duplicates(known, hidden) / len(hidden.targets)
    if repeated > count_duplicates(old, released) / len(released.targets) + MAX_EXTRA_DUPLICATES:
        raise Invalid(Reason.BAD_DATA, f"{repeated:.0%} of the rows to hide are public already: give only new rows")
    attachments: dict[str, bytes] = {}
    if isinstance(fitted, Media) and fitted.rows:
        fitted, attachments = _extend_originals(last, fitted, released, take_rows(columns, split.public))

    return Parts(
        **_inherit_from_last_round(last, validate_references(problem, options.progress), options),
        preprocessing=fitted,
        training=training.to_file(),
        test_set=hidden.to_file(),
        notes=describe_rows(training, hidden, options) | notes,
        warnings=warnings,
        leaderboard=encode_leaderboard(problem, take_rows(columns, split.leaderboard), target),
        attachments=attachments,
    )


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
    training, test_set = encode_text(fitted, public, tokenizer), encode_text(fitted, hidden)
    unit = last.artefacts.spec.evaluator.goals[0].unit
    references = validate_counts(old[TEXT], released[TEXT], fitted, unit=unit)
    return Parts(
        **_inherit_from_last_round(last, references, options),
        preprocessing=fitted,
        training=training,
        test_set=test_set,
        notes={"sequences": f"{training.rows:,} public, {test_set.rows:,} hidden", **text.notes},
        warnings=check_text_overlap(public, hidden, fitted.length),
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
