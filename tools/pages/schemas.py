"""JSON Schemas of the files that users write or read, built from the limits that the parsers check.

A schema accepts every file that its parser accepts. The parser is stricter, because it also checks what no schema can
express, such as mismatched shapes. Each `description` appears on the format's reference page.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from zarathustra.chain.deployments import deployment
from zarathustra.core.limits import MAX_DATA_BYTES, MAX_TEST_SET_BYTES
from zarathustra.core.outcomes import Code, Outcome
from zarathustra.core.promotion import LEVEL, MIN_LEVEL, MIN_ROUNDS
from zarathustra.core.sealing import KEY_BYTES
from zarathustra.core.types import MAX_OPERATORS, MAX_SCORE_MICRO
from zarathustra.formats import architecture, language_model, metadata, module_state, open_architecture, receipt, report
from zarathustra.formats.engines import ENGINE_SPECS
from zarathustra.formats.evaluators import augmentation, data_set, evaluator, expression, goals, holdout
from zarathustra.formats.evaluators.numbers import MAX_BOUND
from zarathustra.formats.limits import STANDARD_MODEL_BYTES
from zarathustra.formats.metrics import METRICS
from zarathustra.formats.ops.open_ops import OPEN_OPERATIONS
from zarathustra.formats.ops.operations import (
    MAX_DIMENSION,
    MAX_EMBEDDINGS,
    MAX_RANK,
    OPERATIONS,
    ArgumentKind,
    Dimensions,
    Flag,
    Integer,
    Number,
    Operation,
    PerAxis,
)
from zarathustra.formats.versions import (
    EVALUATOR_3,
    EVALUATOR_4,
    EVALUATOR_5,
    EVALUATOR_6,
    EVALUATOR_8,
    EVALUATOR_9,
    EVALUATOR_11,
    EVALUATOR_14,
)
from zarathustra.runtime.network_file import DEFAULT_MAX_TFLOP
from zarathustra.sdk.network import config as network
from zarathustra.sdk.submissions import tickets

Schema = dict[str, Any]

DIALECT: Final = "https://json-schema.org/draft/2020-12/schema"
IDENTIFIER: Final = "^[A-Za-z_][A-Za-z0-9_]{0,63}$"
ADDRESS: Final = r"://[A-Za-z0-9\[][!#$%&()*+,\-./0-9:;=?@A-Z\[\]_a-z~]*$"  # as `formats.metadata` reads it
PRINTABLE: Final = "^[^\\u0000-\\u001f\\u007f-\\u009f]*$"
ANY_HEX: Final = "^0x([0-9a-f]{2})*$"
CID: Final[Schema] = {"type": "string", "minLength": 1}
FORMAT_VERSIONS: Final = "the second adds `level`, and the third requires language models to be causal"
BYTES_PER_TOKEN: Final[Schema] = {
    "type": "number",
    "exclusiveMinimum": 0,
    "maximum": goals.MAX_TOKEN_BYTES,
    "description": "of the text: `next_token` is then in bits a byte",
}


def build_schemas() -> Mapping[str, Schema]:
    """Build every schema, by the name of its page."""
    return {
        "architecture": build_architecture(),
        "architecture-2": build_open_architecture(),
        "architecture-4": build_module_architecture(),
        "architecture-6": build_language_architecture(),
        "evaluator": build_evaluator(),
        "evaluator-2": build_holdout_evaluator(),
        "metadata": build_metadata(),
        "report": build_report(),
        "receipt": build_receipt(),
        "ticket": build_ticket(),
        "ticket-2": build_sealed_ticket(),
        "network": build_network(),
    }


def build_architecture() -> Schema:
    """Build the JSON Schema of `architecture/1`."""
    shape = {"type": "array", "minItems": 1, "maxItems": MAX_RANK - 1, "items": _whole(1, MAX_DIMENSION)}
    an_input = _object(
        {"id": _text(IDENTIFIER), "shape": shape, "dtype": {"enum": ["float32", "int64"], "default": "float32"}},
        required=("id", "shape"),
    )
    nodes = [_build_node(name, operation, shape) for name, operation in OPERATIONS.items()]
    base = _object({"cid": {"type": "string"}, "nodes": _list(_text(IDENTIFIER), 1, architecture.MAX_NODES)})
    return _document(
        "architecture/1",
        "A project's fixed neural network, as JSON. Submissions change only its weights.",
        {
            "format": {"const": architecture.FORMAT},
            "inputs": _list(an_input, 1, architecture.MAX_INPUTS, "the model's inputs; shapes omit the batch"),
            "nodes": _list(
                {"anyOf": nodes},
                1,
                architecture.MAX_NODES,
                "ops of `docs/reference/ops.md`; `in` names inputs or earlier nodes",
            ),
            "outputs": _list(_text(IDENTIFIER), 1, architecture.MAX_OUTPUTS, "ids of the nodes that the metric gets"),
            "base": base | {"description": "a file with the tensors of some nodes, which submissions cannot change"},
            "engine": {
                "enum": list(architecture.ENGINES),
                "default": architecture.CPU,
                "description": "the engine on which operators run the model",
            },
        },
        required=architecture.REQUIRED_KEYS,
    )


def build_open_architecture() -> Schema:
    """Build the JSON Schema of `architecture/2` and `/3`."""
    named = {"id": _text(IDENTIFIER), "shape": _list(_whole(1, MAX_DIMENSION), 1, MAX_RANK - 1)}
    floats = _object(named | {"dtype": {"const": "float32"}}, required=list(named))
    integers = _object(named | {"dtype": {"const": "int64"}, "num_values": _whole(1, MAX_EMBEDDINGS)})
    scale = {"type": "number", "minimum": open_architecture.MIN_SCALE, "maximum": open_architecture.MAX_SCALE}
    output = _object(named | {"scale": scale | {"default": 1}}, required=list(named))
    max_work = max(engine.price.max_work for engine in ENGINE_SPECS.values())
    return _document(
        architecture.OPEN_FORMAT,
        "An open architecture: each submission brings its own graph, within ceilings for size and work.",
        {
            "format": {"enum": list(architecture.OPEN_FORMATS), "description": "`architecture/3` allows more ops"},
            "engine": {"enum": [name for name, engine in ENGINE_SPECS.items() if not engine.is_legacy]},
            "inputs": _list({"anyOf": [floats, integers]}, 1, architecture.MAX_INPUTS, "shapes omit the batch"),
            "outputs": _list(output, 1, architecture.MAX_OUTPUTS, "`scale` is the unit of regression errors"),
            "max_bytes": _whole(1, STANDARD_MODEL_BYTES) | {"description": "the ceiling for a model file's size"},
            "max_work": _whole(1, max_work) | {"description": "the ceiling for a model's work per sample"},
            "batch_size": _whole(1, architecture.MAX_BATCH)
            | {"default": open_architecture.DEFAULT_BATCH_SIZE, "description": "at which the work is computed"},
            "ops": _list({"enum": list(OPEN_OPERATIONS)}, 1, open_architecture.MAX_OPS, "that graphs may use"),
        },
        required=open_architecture.REQUIRED_KEYS,
    )


def build_language_architecture() -> Schema:
    """Build the JSON Schema of `architecture/6`."""
    text = {"type": "string"}
    hashes = {"type": "object", "additionalProperties": text, "description": "the SHA-256 of each file, by name"}
    properties = {
        "format": {"const": language_model.ARCHITECTURE_6},
        "engine": {"const": architecture.FLOAT32},
        "base": _object({"repository": text, "commit": text, "license": text, "files": hashes}),
        "config": text | {"description": "the text of the base's `config.json`"},
        "rank": _whole(1, language_model.MAX_RANK) | {"description": "the highest rank of an adapter"},
        "max_work": _whole(1, language_model.MAX_WORK) | {"description": "the most work to score one model"},
    }
    optional = {"max_length": _whole(1, 2**24) | {"description": "in a competition, the most tokens in a chat"}}
    summary = "A pinned language model. Submissions are LoRA adapters."
    return _document(language_model.ARCHITECTURE_6, summary, properties | optional, required=tuple(properties))


def build_module_architecture() -> Schema:
    """Build the JSON Schema of `architecture/4` and `architecture/5`, which have the same keys."""
    shape, size = _list(_whole(1, MAX_DIMENSION), 1, MAX_RANK - 1), _whole(1, module_state.MAX_SIZE)
    an_input = _object(
        {"id": _text(IDENTIFIER), "shape": shape, "dtype": {"const": "float32"}}, required=("id", "shape")
    )
    batch = _object({"shape": _list(size, 0, MAX_RANK - 1), "dtype": {"enum": list(module_state.BATCH_DTYPES)}})
    nodes = [_build_node(name, operation, shape) for name, operation in architecture.MODULE_OPERATIONS.items()]
    tensor = _object(
        {
            "names": _list(_text(PRINTABLE), 1, module_state.MAX_TENSORS, "several if it is tied"),
            "shape": _list(size, 0, MAX_RANK),
            "role": {"enum": list(module_state.ROLES), "default": module_state.PARAMETER},
            "complex": {"type": "boolean", "default": False},
        },
        required=("names", "shape"),
    )
    return _document(
        architecture.ARCHITECTURE_4,
        "A converted torch module. Submissions have the names of its state dict.",
        {
            "format": {"enum": list(architecture.MODULE_FORMATS)},
            "engine": {"enum": [name for name, engine in ENGINE_SPECS.items() if not engine.is_legacy]},
            "takes": _list(batch, 1, architecture.MAX_INPUTS, "the module's inputs; shapes omit the batch"),
            "returns": _list(batch, 1, architecture.MAX_OUTPUTS, "the module's outputs"),
            "inputs": _list(an_input, 1, architecture.MAX_INPUTS, "the graph's inputs"),
            "outputs": _list(_text(IDENTIFIER), 1, architecture.MAX_OUTPUTS, "ids of the graph's output nodes"),
            "nodes": _list({"anyOf": nodes}, 1, architecture.MAX_MODULE_NODES, "ops of `docs/reference/ops.md`"),
            "weights": _list(tensor, 1, module_state.MAX_TENSORS, "the tensors of a submission"),
            "fixed": _list(tensor, 0, module_state.MAX_TENSORS, "the module's other tensors"),
            "base": _object({"cid": {"type": "string"}}) | {"description": "the nodes' tensors and the fixed state"},
        },
        required=architecture.MODULE_KEYS,
    )


def _build_node(name: str, operation: Operation, shape: Schema) -> Schema:
    arguments = {key: _build_argument(kind, shape) for key, kind in operation.arguments.items()}
    needed = [key for key, kind in operation.arguments.items() if kind.default is None]
    sources = _list(_text(IDENTIFIER), operation.min_inputs, operation.max_inputs)
    return _object(
        {"id": _text(IDENTIFIER), "op": {"const": name}, "in": sources, "args": _object(arguments, required=needed)}
        | {"weights": _text(IDENTIFIER)},
        required=("id", "op", "in", *(["args"] if needed else [])),
    )


def _build_argument(kind: ArgumentKind, shape: Schema) -> Schema:
    match kind:
        case Dimensions():
            return shape
        case PerAxis():
            return _list(_whole(kind.low, MAX_DIMENSION), 1, 2)
        case Flag():
            return {"type": "boolean", "default": kind.default}
        case Integer():
            return _whole(kind.low, kind.high) | ({} if kind.default is None else {"default": kind.default})
        case Number():
            return {"type": "number", "minimum": kind.low, "maximum": kind.high, "default": kind.default}


def build_evaluator() -> Schema:
    """Build the JSON Schema of `evaluator/1`."""
    bound = {"type": "number", "minimum": -MAX_BOUND, "maximum": MAX_BOUND}
    whole = _whole(-int(MAX_BOUND), int(MAX_BOUND))
    generators = [
        _object({"generator": {"enum": ["uniform", "grid"]}, "low": bound, "high": bound}),
        _object({"generator": {"const": "integers"}, "low": whole, "high": whole}),
        _object({"generator": {"const": "normal"}, "mean": bound, "std": bound | {"exclusiveMinimum": 0}}),
        _object({"generator": {"const": "data"}, "augment": _build_changes(bound)}, required=("generator",)),
    ]
    loss_range = {"type": "number", "exclusiveMinimum": 0, "maximum": goals.MAX_LOSS}
    target = {"type": "string", "maxLength": expression.MAX_LENGTH}
    output = {"target": target, "metric": {"enum": list(goals.ADDING_METRICS)}, "loss_range": loss_range}
    outputs = {
        "type": "object",
        "minProperties": 2,
        "maxProperties": architecture.MAX_OUTPUTS,
        "additionalProperties": _object({**output, "weight": loss_range | {"default": 1}}, required=list(output)),
    }
    samples = _whole(evaluator.MIN_DEALT_SAMPLES, evaluator.MAX_SAMPLES) | {"default": evaluator.DEFAULT_SAMPLES}
    schema = _document(
        "evaluator/1",
        "Defines how models are scored, as JSON. An owner who needs more writes a Python evaluator.",
        {
            "format": {"enum": [evaluator.FORMAT, EVALUATOR_3, EVALUATOR_4], "description": FORMAT_VERSIONS},
            "level": {
                "type": "number",
                "minimum": float(MIN_LEVEL),
                "maximum": float(LEVEL),
                "default": float(LEVEL),
                "description": f"since `{EVALUATOR_3}`: the constant significance level of each entry",
            },
            "inputs": {
                "type": "object",
                "additionalProperties": {"anyOf": generators},
                "description": "how each input of the architecture is sampled, by its id",
            },
            "target": target | {"description": "the right answer: an expression over the inputs"},
            "metric": {"enum": list(goals.METRIC_NAMES), "description": "how the output is compared with the target"},
            "loss_range": loss_range
            | {"default": goals.MAX_LOSS, "description": "the maximum loss of one sample; not for `f1` and `auroc`"},
            "difference_range": loss_range | {"description": "the most by which two models may differ on one sample"},
            "bytes_per_token": BYTES_PER_TOKEN,
            "outputs": outputs
            | {"description": "in place of these three, for an architecture with several outputs: the same for each"},
            "samples": samples | {"description": "how many samples a round has"},
            "data": _build_data() | {"description": "a labelled data set, for inputs with the generator `data`"},
        },
        required=("format", "inputs"),
    )
    return {**schema, "oneOf": [{"required": ["target", "metric"]}, {"required": ["outputs"]}]}


def build_holdout_evaluator() -> Schema:
    """Build the JSON Schema of `evaluator/2`, and of later formats with a hidden test set."""
    hidden = {"rows": _whole(holdout.MIN_CLASS_ROWS, holdout.MAX_ROWS), "codec": {"enum": list(holdout.CODECS)}}
    added: dict[str, dict[str, Any]] = {
        "gain": {
            "enum": list(holdout.GAINS),
            "default": holdout.PROVEN,
            "description": "whether operators certify the gain's lower confidence bound, or the gain itself",
        },
        "weight": {"type": "string", "description": "the label that holds each row's weight"},
        "targets": _whole(1, goals.MAX_PANEL_TARGETS)
        | {"description": f"how many columns are scored separately and averaged; over 256 need `{EVALUATOR_11}`"},
        "positive_class": _whole(0, 1) | {"description": "required for `binary_f1` and `average_precision`"},
    }
    own_loss: dict[str, Any] = {
        "name": {"type": "string", "maxLength": 40, "description": "for `mean`: the name of the owner's loss"},
        "best": {"type": "number", "description": "for `mean`: the value of a perfect model"},
        "scale": {"type": "number", "description": "for `mean`: the score is −scale × (mean output − best)"},
    }
    target_scale = {"type": "number", "exclusiveMinimum": 0, "description": f"since `{EVALUATOR_8}`: the errors' unit"}
    layout = {
        "logits": _whole(1, goals.MAX_LOGITS),
        "axis": {"enum": list(goals.CLASS_AXES)},
        "tags": {"type": "array", "items": {"type": "string"}},
    }
    labelling: dict[str, Any] = {
        "positions": {
            **_object(layout),
            "required": ["logits", "axis"],
            "description": f"since `{EVALUATOR_9}`: the layout of the logits for a label at each token or pixel",
        },
        "ignore": {"type": "integer", "description": f"since `{EVALUATOR_9}`: the value of a missing label"},
    }
    labels = {
        "type": "array",
        "items": _whole(0, goals.MAX_LOGITS - 1),
        "minItems": 1,
        "maxItems": goals.MAX_LISTED_LABELS,
        "uniqueItems": True,
        "description": f"since `{EVALUATOR_11}`: the classes or tags that count, in ascending order",
    }
    since_9 = [EVALUATOR_9, EVALUATOR_11, EVALUATOR_14]
    since_8 = {"enum": [EVALUATOR_8, *since_9]}
    schema = _document(
        holdout.FORMAT,
        "The evaluator of a competition, which scores models on a hidden test set.",
        {
            "format": {"enum": [holdout.FORMAT, EVALUATOR_4, EVALUATOR_5, EVALUATOR_6, EVALUATOR_8, *since_9]},
            "data": _build_data() | {"description": "the public training file"},
            "holdout": {
                **_object({**hidden, "bytes": _whole(MAX_DATA_BYTES, MAX_TEST_SET_BYTES)}),
                "required": list(hidden),
                "description": f"the hidden file's `rows`, its CID's `codec`, and since `{EVALUATOR_9}` its `bytes`",
            },
            "inputs": {
                "type": "object",
                "additionalProperties": _object({"generator": {"const": "data"}}),
                "description": "each input of the architecture, by its id; all come from the file",
            },
            "target": {
                "type": "string",
                "maxLength": expression.MAX_LENGTH,
                "description": "the right answer: a label, or an expression over labels and inputs; not for `mean`",
            },
            "metric": {"enum": list(METRICS), "description": "computed over the whole test set"},
            "bytes_per_token": BYTES_PER_TOKEN,
            **{
                key: one | {"description": f"since `{EVALUATOR_4}`: {one['description']}"} for key, one in added.items()
            },
            "target_scale": target_scale,
            **own_loss,
            **labelling,
            "labels": labels,
            "luck_rule": {
                "enum": list(holdout.LUCK_RULES),
                "description": f"since `{EVALUATOR_14}`: for a plain gain in `rmse` or `cross_entropy` of one target",
            },
        },
        required=("format", "data", "holdout", "inputs", "metric"),
    )
    older = {"metric": {"enum": list(goals.HOLDOUT_METRICS)}, **dict.fromkeys(added, False)}
    small = {
        "properties": {"format": {"enum": [EVALUATOR_6, EVALUATOR_8, *since_9]}, "gain": {"const": holdout.PLAIN}},
        "required": ["gain"],
    }
    rules = [
        {"if": {"properties": {"format": {"const": holdout.FORMAT}}}, "then": {"properties": older}},
        {"if": {"required": ["target_scale"]}, "then": {"properties": {"format": since_8}}},
        {"if": {"required": ["luck_rule"]}, "then": {"properties": {"format": {"const": EVALUATOR_14}}}},
        {
            "if": {"properties": {"format": {"enum": [EVALUATOR_11, EVALUATOR_14]}}},
            "else": {"properties": {"labels": False, "targets": {"maximum": goals.MAX_TARGETS}}},
        },
        {
            "if": {"properties": {"format": {"enum": since_9}}},
            "else": {"properties": {**dict.fromkeys(labelling, False), "holdout": {"properties": {"bytes": False}}}},
        },
        {
            "if": {"properties": {"metric": {"const": goals.MEAN}}},
            "then": {"required": list(own_loss), "properties": {"format": since_8, "target": False}},
            "else": {"required": ["target"], "properties": dict.fromkeys(own_loss, False)},
        },
        {"if": small, "else": {"properties": {"holdout": {"properties": {"rows": {"minimum": holdout.MIN_ROWS}}}}}},
    ]
    return {**schema, "allOf": rules}


def _build_changes(bound: Schema) -> Schema:
    """Build the schema of a data set's seeded augmentations."""
    share = {"type": "number", "exclusiveMinimum": 0, "maximum": augmentation.MAX_SHARE}
    changes = [
        _object({"change": {"enum": ["shift", "crop"]}, "by": _whole(1, augmentation.MAX_PLACES)}),
        _object({"change": {"const": "flip"}}),
        _object({"change": {"const": "noise"}, "std": bound | {"exclusiveMinimum": 0}}),
        _object({"change": {"const": "mix"}, "share": share}),
    ]
    return _list({"anyOf": changes}, 0, augmentation.MAX_CHANGES)


def _build_data() -> Schema:
    columns = _whole(1, data_set.MAX_COLUMNS)
    labels = {"type": "object", "maxProperties": data_set.MAX_LABELS, "additionalProperties": columns}
    properties = {
        "cid": {"type": "string"},
        "rows": _whole(1, MAX_DATA_BYTES),
        "labels": labels,
        "stream": {"type": "boolean"},
    }
    return _object(properties, required=("cid", "rows"))


def build_metadata() -> Schema:
    """Build the JSON Schema of `metadata/1`."""
    line = _text(PRINTABLE) | {"maxLength": metadata.MAX_TITLE}
    name, score = line | {"minLength": 1}, _whole(-MAX_SCORE_MICRO, MAX_SCORE_MICRO)
    drop_box = {
        "type": "string",
        "maxLength": metadata.MAX_ADDRESS,
        "pattern": f"^$|^{_any(metadata.DROP_BOX_SCHEMES)}{ADDRESS}",
    }
    link = {"type": "string", "maxLength": metadata.MAX_ADDRESS, "pattern": f"^{_any(metadata.LINK_SCHEMES)}{ADDRESS}"}
    return _document(
        "metadata/1",
        "A project's title, description and links. It does not affect evaluation.",
        {
            "format": {"const": metadata.FORMAT},
            "title": name | {"description": "one line"},
            "description": {"type": "string", "maxLength": metadata.MAX_TEXT, "description": "Markdown"},
            "licence": line | {"description": "of the project's files and its winning model, such as `Apache-2.0`"},
            "tags": _list(name, 0, metadata.MAX_ITEMS, "words to find the project by"),
            "links": {
                "type": "object",
                "maxProperties": metadata.MAX_ITEMS,
                "propertyNames": name,
                "additionalProperties": link,
                "description": "URLs by their labels; `forum`, `announcement` and `preprocessing` have a meaning",
            },
            "dropBox": drop_box | {"description": "the upload service for users without an IPFS node"},
            "baselineScore": score | {"description": "the host's estimate of the baseline's score, in millionths"},
            "margin": score | {"description": "the host's estimate of the gain that luck can explain, in millionths"},
            "predecessor": {"type": "integer", "description": "the project from whose champion this one starts"},
            "dataset": {
                "type": "object",
                "description": (
                    "a module's `targets`, `validationRows`, `tokenizer`, `classes`, `labels`, `ordered`, `hosted`"
                ),
            },
            "rawOutputs": {
                "type": "boolean",
                "description": "whether a model for a Python evaluator is converted with its final sigmoid or softmax",
            },
            "countsBest": {
                "type": "boolean",
                "description": "whether an account's best public score counts by default",
            },
            "releaseKey": {"type": "string", "description": "the X25519 public key for encrypted entries, as 0x…"},
            "hostGrades": {"type": "boolean", "description": "whether a class's host can read the entries that count"},
            "releasedBy": {"type": "string", "description": "the URL of the relayer that releases the test set"},
            "leaderboard": {
                "type": "object",
                "description": "the public leaderboard's split: its `rows`, and the CIDs of its `inputs` and `labels`",
            },
        },
        required=("format", "title"),
        is_open=True,
    )


def build_report() -> Schema:
    """Build the JSON Schema of `report/1` to `report/4`."""
    score = _whole(-MAX_SCORE_MICRO, MAX_SCORE_MICRO)
    rounds = {"type": "array", "items": {"type": "integer"}}
    whole_rounds = rounds | {"minItems": MIN_ROUNDS}
    schema = _document(
        "report/1",
        "One evaluation, as its performer publishes it. Scores are in 10⁻⁶; the bytes are canonical JSON. With the "
        "bound `worst-half`, the format is `report/2`, and a score is that of the rounds' mean loss. If either "
        "model is sealed, the format is `report/3`, which has no rounds, `confidenceBound` or `detail`. Otherwise, if "
        "the baseline was scored for the cumulative reward, it is `report/4`, with `packedRounds` for the two lists.",
        {
            "format": {"enum": list(report.REQUIRED_KEYS)},
            "taskId": _hex(32) | {"description": "the task"},
            "inputHash": _hex(32) | {"description": "what was evaluated: artefacts, seed and rounds"},
            "code": {
                "enum": [code.value for code in Code if code],
                "description": "; ".join(f"{code.value} {code.name}" for code in Code if code),
            },
            "reason": {"type": "string", "description": "a code of `docs/reference/reasons.md`; empty if VALID"},
            "championScore": score | {"description": "the mean of its rounds; 0 unless VALID"},
            "challengerScore": score | {"description": "the same for the challenger"},
            "gainLowerBound": {"type": "integer", "description": "the challenger's gain, as `bound` computes it"},
            "bound": {
                "enum": ["", *report.BOUNDS, report.WORST_HALF],
                "description": "the method of the lower confidence bound, or `plain` for the gain itself",
            },
            report.CONFIDENCE_BOUND: {"type": "integer", "description": "the lower confidence bound of a `plain` gain"},
            "championRounds": rounds | {"description": "its score in each round"},
            "challengerRounds": rounds | {"description": "the same for the challenger; empty unless VALID"},
            report.PACKED_ROUNDS: {
                "type": "string",
                "description": "the champion's, challenger's and baseline's rounds: big-endian int32 in base64",
            },
            "baselineFailed": {"type": "boolean", "description": "whether it lacks the baseline, only in `report/4`"},
            "paidGain": {"type": "integer", "description": "the gain that earlier rewards bought, only in `report/4`"},
            "minGain": {"type": "integer", "description": "the gain that a win needs, only in `report/4`"},
            "engine": {"type": "string", "description": "the engine that computed the scores"},
            "detail": {"type": "string", "description": "the error message of the owner's evaluator"},
        },
        required=report.SEALED_KEYS,
    )
    valid = {"championRounds": whole_rounds, "challengerRounds": whole_rounds, "reason": {"const": ""}}
    is_valid = {"properties": {"code": {"const": Code.VALID.value}}}
    lacks_lists = {"properties": {"format": {"enum": [report.SEALED_FORMAT, report.CUMULATIVE_FORMAT]}}}
    has_rounds = {"if": lacks_lists, "else": {"required": list(report.ROUND_KEYS)}}
    is_cumulative = {"properties": {"format": {"const": report.CUMULATIVE_FORMAT}}}
    has_baseline = {"if": is_cumulative, "then": {"required": list(report.CUMULATIVE_KEYS)}}
    return {**schema, "if": is_valid, "then": {"properties": valid}, "allOf": [has_rounds, has_baseline]}


def build_receipt() -> Schema:
    """Build the JSON Schema of `receipt/1`."""
    count = {"type": "integer", "minimum": 0}
    score = _whole(-MAX_SCORE_MICRO, MAX_SCORE_MICRO)
    evaluation = {
        "task_id": _hex(32),
        "attempt": _whole(0, 255),
        "performer": _hex(20),
        "input_hash": _hex(32),
        "code": {"enum": [code.value for code in Code if code]},
        "champion_score": score,
        "challenger_score": score,
        "gain_lower_bound": {"type": "integer"},
        "report_hash": _hex(32),
    }
    votes = {"approved": {"type": "boolean"}, "bitmap": _text("^0x[0-9a-f]+$"), "signature": _text(ANY_HEX)}
    claim = {"number": count, "gain": count, "test_set": _hex(32), "reward": _text("^[0-9]+$")}
    schema = _document(
        "receipt/1",
        "The evidence for a verdict, which anyone can check with their own RPC node.",
        {
            "format": {"const": receipt.FORMAT},
            "chain_id": count | {"description": "the chain"},
            "attestation_center": _hex(20) | {"description": "the contract AttestationCenter"},
            "project_id": count | {"description": "the project"},
            "submission": count | {"description": "the submission's number in it"},
            "transaction": _hex(32) | {"description": "in which the contract accepted the certificate"},
            "evaluation": _object(evaluation) | {"description": "what the operators signed; scores are in 10⁻⁶"},
            "votes": _object(votes) | {"description": "who signed, by slots, and their aggregate signature"},
            "seed_header": _text(ANY_HEX) | {"description": "the header of the block that seeded the test data"},
            "report_cid": CID | {"description": "the CID of the report"},
            "report": {"type": "string", "description": "the report itself, as `report/1` to `report/4`"},
            "outcome": {"enum": [one.name for one in Outcome], "description": "what it meant for the submission"},
            "claim": _object(claim)
            | {"description": "in a competition: the claim, its gain in 10⁻⁶, the test set's digest, and the reward"},
        },
        is_open=True,
    )
    return {**schema, "required": [name for name in schema["required"] if name != "claim"]}


def build_ticket() -> Schema:
    """Build the JSON Schema of `ticket/1`."""
    count = {"type": "integer", "minimum": 0}
    return _document(
        "ticket/1",
        "The secret that reveals a commitment. Anyone who sees it can find the model.",
        {
            "format": {"const": tickets.FORMAT},
            "chain_id": count | {"description": "the chain"},
            "market": _hex(20, is_strict=False) | {"description": "the contract ModelSubmission"},
            "contributor": _hex(20, is_strict=False) | {"description": "the account that commits"},
            "project_id": count | {"description": "the project"},
            "parameters_cid": CID | {"description": "the CID of the model"},
            "salt": _hex(tickets.SALT_LENGTH, is_strict=False) | {"description": "hides the CID until the reveal"},
            "drawn_at": count
            | {"description": "the newest block when the ticket was made; the commit cannot be earlier"},
        },
        is_open=True,
    )


def build_sealed_ticket() -> Schema:
    """Build the JSON Schema of `ticket/2`."""
    key = _hex(KEY_BYTES, is_strict=False)
    recipients = {"type": "array", "minItems": 1, "maxItems": MAX_OPERATORS, "items": key}
    return _document(
        "ticket/2",
        "The secrets of a sealed model's submission. Anyone who sees it can find and decrypt the model.",
        build_ticket()["properties"]
        | {
            "format": {"const": tickets.SEALED_FORMAT},
            "parameters_cid": CID | {"description": "the CID of the sealed file"},
            "model_cid": CID | {"description": "the CID of the plain model"},
            "key": key | {"description": "decrypts the model"},
            "operator_set": {"type": "integer", "minimum": 0, "description": "the set that the file is sealed for"},
            "recipients": recipients | {"description": "the public keys of that set's operators, in the file's order"},
            "price": {"type": "string", "pattern": "^[0-9]{1,29}$", "description": "the lowest reward, in wei"},
            "paid_limit": {
                "type": "string",
                "pattern": "^[0-9]{1,29}$",
                "description": "the offer is returned unscored once the project has paid more than this, in wei",
            },
            "is_price_stated": {"type": "boolean", "description": "false if a later dry run may change the price"},
        },
        [*build_ticket()["required"], "model_cid", "key", "operator_set", "recipients", "price", "is_price_stated"],
        is_open=True,
    )


def build_network() -> Schema:
    """Build the JSON Schema of the network file."""
    url = {"type": "string", "minLength": 1}
    urls = {"type": "array", "minItems": 1, "items": url}
    document = {
        "type": "object",
        "required": list(deployment.FIELDS),
        "properties": {"format": {"enum": list(deployment.FORMATS)}},
    }
    schema = _document(
        "network file",
        "How to reach a network. An operator gives it to its users; it holds no secret.",
        {
            "rpc_urls": urls | {"description": "RPC nodes, in order of failover"},
            "ipfs_api_url": url | {"description": "your own IPFS node; not needed with operators' gateways"},
            "ipfs_gateway_urls": urls | {"description": "further IPFS gateways to download files from"},
            "engines": {
                "type": "array",
                "minItems": 1,
                "items": {"type": "string", "minLength": 1},
                "default": list(network.DEFAULT_ENGINES),
                "description": "the engines that the operators are equipped for; all run `float32` and `exact`",
            },
            "formats": {
                "type": "array",
                "items": {"type": "string", "minLength": 1},
                "description": "the formats that the operators have enabled; the standard ones need no listing",
            },
            "bases": {
                "type": "array",
                "items": {"type": "string", "pattern": "^[^@]+@([0-9a-f]{40}|[0-9a-f]{64})$"},
                "description": "the base models that every operator holds, as `zarathustra base add` prints them",
            },
            "max_tflop": {
                "type": "integer",
                "minimum": 1,
                "default": DEFAULT_MAX_TFLOP,
                "description": "the most work that scoring one adapter on such a base may take",
            },
            "upload_url": url | {"description": "a shared upload service, for operators without a gateway"},
            "tokens": {
                "type": "object",
                "additionalProperties": {"type": "string", "pattern": "^0[xX][0-9a-fA-F]{40}$"},
                "description": "the addresses of ERC-20 tokens by symbol, for amounts such as `5000 USDC`",
            },
            "relayers": {"type": "array", "items": url, "description": "the services that let entrants in for free"},
            "private": {"type": "boolean", "description": "whether servers may have private addresses and no TLS"},
            "deployment": {
                "anyOf": [{"type": "string"}, document],
                "description": "the deployment file, or its name, relative to this one",
            },
        },
        required=("rpc_urls", "deployment"),
        is_open=True,
    )
    has_gateways = {"properties": {"deployment": {"properties": {"contracts": {"required": ["Gateways"]}}}}}
    return {**schema, "anyOf": [*({"required": [name]} for name in network.IPFS_NAMES), has_gateways]}


def _document(
    title: str, description: str, properties: Schema, required: Sequence[str] | None = None, *, is_open: bool = False
) -> Schema:
    """Build a file's top-level schema. With `is_open`, it allows keys that a later release may add."""
    head = {"$schema": DIALECT, "title": title, "description": description}
    if "format" in properties:
        properties["format"]["description"] = "the file's format and version"
    return {**head, **_object(properties, required=required), "additionalProperties": is_open}


def _object(properties: Schema, *, required: Sequence[str] | None = None) -> Schema:
    """Build the schema of an object with only these properties, all of them required by default."""
    names = list(properties if required is None else required)
    return {"type": "object", "properties": properties, "required": names, "additionalProperties": False}


def _list(items: Schema, low: int, high: int, description: str = "") -> Schema:
    schema = {"type": "array", "minItems": low, "maxItems": high, "items": items}
    return schema | ({"description": description} if description else {})


def _whole(low: int, high: int) -> Schema:
    return {"type": "integer", "minimum": low, "maximum": high}


def _text(pattern: str) -> Schema:
    return {"type": "string", "pattern": pattern}


def _hex(length: int, *, is_strict: bool = True) -> Schema:
    """Build the schema of hexadecimal bytes. Unless strict, it allows upper case and a missing 0x."""
    return _text(f"^0x[0-9a-f]{{{2 * length}}}$" if is_strict else f"^(0x)?[0-9a-fA-F]{{{2 * length}}}$")


def _any(words: Sequence[str]) -> str:
    return f"({'|'.join(words)})"
