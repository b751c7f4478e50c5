"""Generates `docs/reference/formats`, with one page for each file format that users write or read."""

import json
import re
from collections.abc import Mapping
from dataclasses import replace
from hashlib import sha256
from pathlib import Path
from typing import Any, Final

from tools.pages.markdown import build_list, build_page, build_paragraph, quote
from tools.pages.schemas import Schema, build_schemas
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.core.sealing import KEY_BYTES, Recipients
from zarathustra.core.types import Address, BlockNumber, Cid, ProjectId, SetVersion, TaskId, Wei
from zarathustra.formats import receipt
from zarathustra.formats.evaluators import holdout
from zarathustra.formats.language_model import PinnedModel, encode_language_architecture
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import Output, encode_open_architecture
from zarathustra.formats.pinned_base import CONFIG, REQUIRED_FILES, PinnedBase
from zarathustra.formats.report import conclude
from zarathustra.sdk.submissions.tickets import SALT_LENGTH, Seal, Ticket, encode_ticket
from zarathustra.store.unixfs import compute_cid
from zarathustra.wire.evaluator import EvaluateResult

# For each format, a pointer to the rules that a schema cannot express.
MORE: Final[Mapping[str, str]] = {
    "architecture": "See the [rules](../../spec/formats.md#fixed-architectures) and the [ops](../ops.md).",
    "architecture-2": "[Open architectures](../../spec/formats.md#open-architectures) has the rules.",
    "architecture-6": "[Pinned language models](../../spec/formats.md#pinned-language-models) has the rules.",
    "architecture-4": "[Converted modules](../../spec/formats.md#converted-modules) has the rules.",
    "evaluator": "[Evaluators](../../spec/formats.md#evaluators) explains generators and targets.",
    "evaluator-2": "[Competitions](../../spec/formats.md#competitions) has the limits and the later versions.",
    "metadata": "`zarathustra project init` writes one; `zarathustra project check` reads it.",
    "report": "[Reports](../../spec/formats.md#reports) says how it is checked.",
    "receipt": "`zarathustra verify` writes and checks it.",
    "ticket": "`zarathustra submission submit` keeps one in the profile's folder before anything is paid.",
    "ticket-2": "The sealed file is saved beside it, under the same name with the suffix `.safetensors`.",
    "network": "`zarathustra config init --network FILE` keeps one in a profile.",
}
MODULE: Final = {
    "format": "architecture/4",
    "engine": "float32",
    "takes": [{"shape": [3], "dtype": "float32"}],
    "returns": [{"shape": [], "dtype": "float32"}],
    "inputs": [{"id": "x", "shape": [3]}],
    "outputs": ["y"],
    "nodes": [
        {"id": "centered", "op": "Affine", "in": ["x"], "args": {"shape": [3], "scale": False}},
        {"id": "y", "op": "Linear", "in": ["centered"], "args": {"in_features": 3, "out_features": 1}},
    ],
    "weights": [{"names": ["head.weight"], "shape": [1, 3]}, {"names": ["head.bias"], "shape": [1]}],
    "fixed": [{"names": ["mean"], "shape": [3], "role": "buffer"}],
    "base": {"cid": compute_cid(b"base")},
}


def build_formats(root: Path) -> Mapping[str, str]:
    """Build the text of each format's page, by file name."""
    examples = build_examples(root)
    return {f"{name}.md": _build_format(name, schema, examples[name]) for name, schema in build_schemas().items()}


def build_examples(root: Path) -> Mapping[str, str]:
    """Build a complete example file for each format."""
    folder = root / "examples" / "square"
    ticket = Ticket(
        chain_id=1,
        market=Address(b"\x11" * 20),
        contributor=Address(b"\x22" * 20),
        project_id=ProjectId(7),
        parameters_cid=Cid("bafkreibupl3ocy5dbtayhfcufrkk6ndrmacm4aoms3edylyw2eaqgcsgmu"),
        salt=b"\x33" * SALT_LENGTH,
        drawn_at=BlockNumber(21_000_000),
    )
    network = {
        "rpc_urls": ["https://rpc.example.org"],
        "ipfs_gateway_urls": ["https://ipfs.example.org"],
        "deployment": "deployment.json",
    }
    hidden = {
        "format": holdout.FORMAT,
        "data": {"cid": compute_cid(b"training rows"), "rows": 7000, "labels": {"target": 1}},
        "holdout": {"rows": 3000, "codec": "raw"},
        "inputs": {"x": {"generator": "data"}},
        "target": "target",
        "metric": "rmse",
    }
    result = EvaluateResult(Code.INVALID, Reason.NOT_FINITE, (), (), engine="torch 2.15.0+cpu, numpy 2.4.6, x86_64")
    report = conclude(result, task_id=TaskId(b"\x01" * 32), input_hash=b"\x02" * 32).report
    files = {name: (folder / f"{name}.json").read_text() for name in ("architecture", "evaluator", "metadata")}
    inputs = [Input("x", (9,), False), Input("words", (16,), True, num_values=5000)]
    ops = ("Affine", "Concat", "Embedding", "FillNaN", "Linear", "MeanPool", "ReLU", "Trees")
    files["architecture-2"] = encode_open_architecture(inputs, [Output("y", (1,), 80_000)], ops=ops).decode()
    written = {
        "report": json.loads(report),
        "receipt": _build_receipt(report),
        "network": network,
        "evaluator-2": hidden,
        "architecture-4": MODULE,
        "architecture-6": _build_language_architecture(),
    }
    seal = Seal(compute_cid(b"model"), b"\x44" * KEY_BYTES, Recipients(SetVersion(3), (b"\x55" * KEY_BYTES,)))
    sealed = replace(ticket, seal=seal).with_price(Wei(2 * 10**17))
    tickets = {"ticket": encode_ticket(ticket), "ticket-2": encode_ticket(sealed)}
    return {**files, **tickets, **{name: _dump(one) for name, one in written.items()}}


def _build_language_architecture() -> object:
    """Build an example for a tiny base, with made-up hashes of all files but its config."""
    sizes = {"vocab_size": 256, "hidden_size": 64, "intermediate_size": 128, "num_attention_heads": 2}
    config = json.dumps({"model_type": "llama", "num_hidden_layers": 2, **sizes}).encode()
    files = dict.fromkeys((*REQUIRED_FILES, "model.safetensors"), "ab" * 32) | {CONFIG: sha256(config).hexdigest()}
    base = PinnedBase("example/tiny-llama", "cd" * 20, "apache-2.0", files)
    return json.loads(encode_language_architecture(PinnedModel(base, config, rank=16, max_work=10**12)))


def _build_receipt(report: bytes) -> Mapping[str, object]:
    """Build an example receipt with made-up hashes."""
    evaluation = {
        "task_id": "0x" + "01" * 32,
        "attempt": 0,
        "performer": "0x" + "33" * 20,
        "input_hash": "0x" + "02" * 32,
        "code": Code.INVALID.value,
        "champion_score": 0,
        "challenger_score": 0,
        "gain_lower_bound": 0,
        "report_hash": "0x" + "44" * 32,
    }
    return {
        "format": receipt.FORMAT,
        "chain_id": 1,
        "attestation_center": "0x" + "55" * 20,
        "project_id": 7,
        "submission": 3,
        "transaction": "0x" + "66" * 32,
        "evaluation": evaluation,
        "votes": {"approved": True, "bitmap": "0x7", "signature": "0x" + "77" * 96},
        "seed_header": "0xf90261",
        "report_cid": compute_cid(report),
        "report": report.decode(),
        "outcome": "INVALID",
    }


def _build_format(name: str, schema: Schema, example: str) -> str:
    return build_page(
        schema["title"],
        "`tools/pages/schemas.py`",
        build_paragraph(f"{schema['description']} {MORE[name]}"),
        build_list(_describe(key, value, key in schema["required"]) for key, value in schema["properties"].items()),
        f"```json\n{_lay_out(json.loads(example))}\n```",
    )


def _describe(key: str, schema: Schema, is_required: bool) -> str:
    meaning = f": {schema['description']}" if "description" in schema else ""
    return f"{quote(key)} ({_describe_type(schema)}{'' if is_required else '; optional'}){meaning}"


def _describe_type(schema: Schema) -> str:
    """Describe a schema's allowed values in a few words."""
    if "const" in schema:
        return quote(str(schema["const"]))
    if "enum" in schema:
        values = ", ".join(quote(str(one)) for one in schema["enum"] if one != "")
        return re.sub(r"(`map@\d+`)(?:, (`map@\d+`))+", r"\1 to \2", values)
    if "anyOf" in schema:
        return " or ".join(_describe_type(one) for one in schema["anyOf"])
    kind = {"string": "text", "array": "list"}.get(schema["type"], schema["type"])
    return " ".join(filter(None, (kind, _describe_range(schema))))


def _describe_range(schema: Schema) -> str:
    """Describe the limits of a number, or of the length of a string or list."""
    unit = {"string": " characters", "array": " items"}.get(schema["type"], "")
    names = ("minLength", "maxLength") if unit == " characters" else ("minItems", "maxItems")
    low, high = (schema.get(name) for name in (names if unit else ("minimum", "maximum")))
    if high is None:
        return ""
    if low is None:
        return f"of at most {high:,}{unit}"
    return f"{'of' if unit else 'from'} {low:,} to {high:,}{unit}"


def _lay_out(document: Mapping[str, Any]) -> str:
    """Format JSON with one line for each key, and for each object in a list."""
    lines = []
    for name, value in document.items():
        items = value if isinstance(value, list) else []
        has_objects = any(isinstance(item, dict) for item in items)
        text = ",\n".join(f"    {_write(item)}" for item in items)
        lines.append(f"  {_write(name)}: " + (f"[\n{text}\n  ]" if has_objects else _write(value)))
    return "{\n" + ",\n".join(lines) + "\n}"


def _write(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False)


def _dump(document: Any) -> str:
    return json.dumps(document, indent=2, ensure_ascii=False) + "\n"
