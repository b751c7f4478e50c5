"""Property tests that the parsers reject every file that the published JSON Schemas reject.

Hypothesis mutates complete files at random positions. If a parser accepts a file that the schema rejects, the schema is
too strict.
"""

import json
from collections.abc import Callable, Mapping
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from jsonschema import Draft202012Validator

from tests.kit.chain.deployment import build_record
from tests.kit.paths import ROOT
from tests.kit.verdicts import build_evidence
from tools.pages.formats import build_examples
from tools.pages.schemas import build_schemas
from zarathustra.core.errors import Invalid
from zarathustra.core.outcomes import Code
from zarathustra.core.promotion import Gain
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Micro, TaskId
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.evaluators.evaluator import parse_evaluator
from zarathustra.formats.metadata import parse_metadata
from zarathustra.formats.open_architecture import parse_open_architecture
from zarathustra.formats.report import conclude, unavailable_result
from zarathustra.sdk.audits.receipts import build_receipt
from zarathustra.sdk.network.config import NetworkFile, dump_network, parse_network_file
from zarathustra.sdk.submissions.tickets import parse_ticket
from zarathustra.wire.evaluator import EvaluateResult

SCHEMAS = {name: Draft202012Validator(schema) for name, schema in build_schemas().items()}
EXAMPLES = {name: json.loads(text) for name, text in build_examples(ROOT).items()}
PARSERS: Mapping[str, Callable[[str], object]] = {
    "architecture": lambda text: parse_architecture(text.encode()),
    "architecture-2": lambda text: parse_open_architecture(text.encode()),
    "architecture-4": lambda text: parse_architecture(text.encode()),
    "architecture-6": lambda text: parse_architecture(text.encode()),
    "evaluator": lambda text: parse_evaluator(text.encode()),
    "evaluator-2": lambda text: parse_evaluator(text.encode(), "exact"),
    "metadata": lambda text: parse_metadata(text.encode()),
    "ticket": parse_ticket,
    "ticket-2": parse_ticket,
    "network": lambda text: parse_network_file(text, ROOT),
}
# Documents that use more features of each format than the examples do.
WHOLE: Mapping[str, Any] = {
    **EXAMPLES,
    "architecture": {**EXAMPLES["architecture"], "base": {"cid": "bafk", "nodes": ["hidden1", "y"]}, "engine": "cuda"},
    "evaluator": {
        **EXAMPLES["evaluator"],
        "inputs": {
            "x": {"generator": "uniform", "low": -2, "high": 2.5},
            "y": {"generator": "normal", "mean": 0, "std": 1},
            "z": {"generator": "integers", "low": -3, "high": 3},
            "w": {"generator": "grid", "low": 0, "high": 1},
            "v": {"generator": "data", "augment": [{"change": "shift", "by": 1}, {"change": "noise", "std": 0.1}]},
        },
        "data": {"cid": "bafk", "rows": 5, "labels": {"digit": 1}},
        "loss_range": 16,
        "samples": 256,
    },
    "network": json.loads(dump_network(NetworkFile(("http://a",), "http://b", build_record(), ("http://c",)))),
    "metadata": {**EXAMPLES["metadata"], "links": {"paper": "ipfs://b/a?b=c"}, "dropBox": "https://drop.example.org"},
}
OUTPUT = {"target": "x", "metric": "mse", "loss_range": 4}
SEVERAL_OUTPUTS = {
    **{name: WHOLE["evaluator"][name] for name in ("format", "inputs", "data", "samples")},
    "outputs": {"y": OUTPUT, "z": OUTPUT | {"weight": 0.5}},
}
KEYS = st.sampled_from(["id", "op", "args", "dtype", "low", "high", "std", "by", "samples", "links", "x"]) | st.text(
    max_size=3
)
SCALARS = (
    st.none()
    | st.booleans()
    | st.integers(-5, 300)
    | st.sampled_from(
        [10**6, 10**9, 0.5, 1.0, -0.0, 1e6, "", "Linear", "Conv2d", "Reshape", "int64", "f1", "x", "http://a"]
    )
    | st.text(max_size=4)
)
VALUES = SCALARS | st.lists(SCALARS, max_size=3) | st.dictionaries(KEYS, SCALARS, max_size=3)


@st.composite
def damaged(draw: st.DrawFn, document: Any) -> Any:
    """Replace, remove or add one value at a random position in a JSON document."""
    if not isinstance(document, dict | list) or not document or draw(st.integers(0, 5)) == 0:
        return draw(VALUES)
    copy: Any = document.copy()
    place = draw(st.sampled_from(range(len(copy)) if isinstance(copy, list) else sorted(copy)))
    match draw(st.sampled_from(["change", "change", "remove", "add"])):
        case "change":
            copy[place] = draw(damaged(copy[place]))
        case "remove":
            del copy[place]
        case _ if isinstance(copy, list):
            copy.append(copy[place])
        case _:
            copy[draw(KEYS)] = draw(VALUES)
    return copy


@pytest.mark.parametrize("name", SCHEMAS)
def test_schema_accepts_its_example_and_rejects_an_empty_file(name: str) -> None:
    Draft202012Validator.check_schema(SCHEMAS[name].schema)
    SCHEMAS[name].validate(EXAMPLES[name])
    assert not SCHEMAS[name].is_valid({})


@pytest.mark.parametrize(
    ("name", "whole"), [*((name, WHOLE[name]) for name in PARSERS), ("evaluator", SEVERAL_OUTPUTS)]
)
@settings(max_examples=100)
@given(data=st.data())
def test_parser_rejects_everything_that_the_schema_rejects(name: str, whole: Any, data: st.DataObject) -> None:
    SCHEMAS[name].validate(whole)
    document = data.draw(damaged(whole))
    if not SCHEMAS[name].is_valid(document):
        with pytest.raises((Invalid, ValueError)):
            PARSERS[name](json.dumps(document))


@pytest.mark.parametrize(
    "result",
    [
        EvaluateResult(
            Code.VALID, None, (Micro(1),) * 16, (Micro(2),) * 16, Gain(Micro(1), Micro(1), is_approximate=False)
        ),
        EvaluateResult(Code.EVALUATOR_FAILED, Reason.EVALUATOR_ERROR, (), (), detail="ZeroDivisionError"),
        unavailable_result(),
    ],
)
def test_schema_accepts_an_operator_report(result: EvaluateResult) -> None:
    report = json.loads(conclude(result, task_id=TaskId(bytes(32)), input_hash=bytes(32)).report)
    SCHEMAS["report"].validate(report)
    assert not SCHEMAS["report"].is_valid({**report, "code": 1, "championRounds": []})


def test_schema_accepts_a_receipt_written_by_the_sdk() -> None:
    receipt = json.loads(build_receipt(build_evidence()))
    SCHEMAS["receipt"].validate(receipt)
    assert not SCHEMAS["receipt"].is_valid({**receipt, "seed_header": "0x1"})
