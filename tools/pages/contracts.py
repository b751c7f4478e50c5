"""Generates the list of signatures on each page `docs/reference/contracts/<Contract>.md` from the committed ABI."""

import json
from collections.abc import Mapping
from textwrap import wrap
from typing import Any, Final

from tools.pages.markdown import MAX_WIDTH, fill_between
from tools.paths import ROOT
from zarathustra.chain.abi import CONTRACTS, TIMELOCK, load_abi

ABI: Final = ROOT / "zarathustra" / "chain" / "abi"
# The timelock is OpenZeppelin's, unchanged, and has no page of signatures.
PAGES: Final = (
    *(contract for contract in CONTRACTS if contract != TIMELOCK),
    "EigenLayerAdapter",
    "Gateways",
    "OperatorKeys",
)
START: Final = "<!-- signatures: generated -->"
END: Final = "<!-- end of signatures -->"
NO_BREAK: Final = "\N{NO-BREAK SPACE}"  # in a parameter, until lines are folded
INDENT: Final = " " * 4


def fill_page(text: str, contract: str) -> str:
    """Replace the signatures in a contract's page. Raises ValueError if the markers are missing."""
    return fill_between(text, START, END, build_signatures(contract), of=f"the page of {contract}")


def build_signatures(contract: str) -> str:
    """Format a contract's functions, events and errors. Errors come with the selector that a reverted call returns."""
    selectors = {entry.name: f"0x{selector.hex()}  " for selector, entry in load_abi(contract).errors.items()}
    blocks = []
    for kind in ("function", "event", "error"):
        items = sorted((item for item in load_items(contract) if item["type"] == kind), key=lambda item: item["name"])
        lines = [_fold(selectors.get(item["name"], "") + _describe(item)) for item in items]
        if lines:
            blocks += [f"{kind.capitalize()}s:", "```text\n" + "\n".join(lines) + "\n```"]
    return "\n\n".join(blocks)


def load_items(contract: str) -> list[dict[str, Any]]:
    """Load the compiler's raw ABI entries, which still have the names of structs."""
    items: list[dict[str, Any]] = json.loads((ABI / f"{contract}.json").read_text(encoding="utf-8"))["abi"]
    return items


def _describe(item: Mapping[str, Any]) -> str:
    signature = f"{item['name']}({', '.join(map(_describe_parameter, item['inputs']))})"
    if item["type"] == "function":
        signature += "" if item["stateMutability"] == "nonpayable" else f" {item['stateMutability']}"
        outputs = ", ".join(map(_describe_parameter, item["outputs"]))
        signature += f" → {outputs}" if outputs else ""
    return signature


def _describe_parameter(parameter: Mapping[str, Any]) -> str:
    # Reduce `struct ProjectParams`, `enum IModel.Kind` or `contract IAdministration` to the bare type name.
    written = parameter["internalType"].rpartition(" ")[2].rpartition(".")[2]
    is_contract = parameter["internalType"].startswith("contract ")
    indexed = "indexed" if parameter.get("indexed") else ""
    words = ("address" if is_contract else written, indexed, parameter["name"])
    return NO_BREAK.join(filter(None, words))


def _fold(line: str) -> str:
    lines = wrap(line, MAX_WIDTH, subsequent_indent=INDENT, break_long_words=False, break_on_hyphens=False)
    return "\n".join(lines).replace(NO_BREAK, " ")
