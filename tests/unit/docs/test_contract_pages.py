"""Tests that the contract docs explain every state-changing function and mention only names that exist."""

import importlib
import re
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path
from typing import Any

import click
import pytest

from tools.pages.contracts import END, PAGES, START, build_signatures, fill_page, load_items
from zarathustra.chain.abi import CONTRACTS
from zarathustra.cli.main import cli

ROOT = Path(__file__).parents[3]
FOLDER = ROOT / "docs" / "reference" / "contracts"
SOURCES = ROOT / "contracts" / "src"
NAMED = ("function", "event", "error")
# Identifiers defined elsewhere: OpenZeppelin base contracts, a JSON-RPC method and the name of a seed source.
OTHERS = frozenset({"AccessControlDefaultAdminRules", "TimelockController", "eth_getBlockByNumber", "prevrandao"})


def read_own_words(contract: str) -> str:
    """Return the prose of a contract's page, without the generated signatures and the fenced blocks."""
    text = (FOLDER / f"{contract}.md").read_text(encoding="utf-8")
    return re.sub(r"```.*?```", "", text.partition(START)[0] + text.partition(END)[2], flags=re.DOTALL)


def find_literals(contract: str) -> list[str]:
    return re.findall(r"`([^`\n]+)`", read_own_words(contract))


def find_names(contract: str) -> set[str]:
    """Return the names in a page's inline code, with any argument lists removed."""
    return {literal.partition("(")[0] for literal in find_literals(contract)}


@cache
def list_signatures() -> frozenset[str]:
    """Return the signature `Name(argument, …)` of every function, event and error."""
    return frozenset(
        f"{item['name']}({', '.join(parameter['name'] for parameter in item['inputs'])})"
        for contract in CONTRACTS
        for item in load_items(contract)
        if item["type"] in NAMED
    )


@cache
def list_words() -> frozenset[str]:
    """Return all identifiers in the ABIs, including parameters and fields, and in Solidity enums and structs."""
    words = set(OTHERS | set(CONTRACTS))
    for contract in CONTRACTS:
        for item in load_items(contract):
            words.add(item.get("name", ""))
            words.update(find_fields(item.get("inputs", ())), find_fields(item.get("outputs", ())))
    for file in SOURCES.rglob("*.sol"):
        for members in re.findall(r"^(?:enum|struct) \w+ \{(.*?)^\}", file.read_text(), re.DOTALL | re.MULTILINE):
            words.update(re.findall(r"\w+", re.sub(r"//.*", "", members)))
    return frozenset(words)


def find_fields(parameters: Iterable[dict[str, Any]]) -> Iterator[str]:
    for parameter in parameters:
        yield parameter["name"]
        yield from find_fields(parameter.get("components", ()))


# ---- every call is explained


@pytest.mark.parametrize("contract", PAGES)
def test_every_state_changing_function_is_documented(contract: str) -> None:
    items = [item for item in load_items(contract) if item["type"] == "function"]
    changing = {item["name"] for item in items if item["stateMutability"] in ("nonpayable", "payable")}
    assert sorted(changing - find_names(contract)) == []


def test_every_contract_has_a_page_and_a_row_in_the_overview() -> None:
    overview = (ROOT / "docs" / "spec" / "contracts.md").read_text(encoding="utf-8")
    assert [name for name in CONTRACTS if f"[{name}](../reference/contracts/{name}.md)" not in overview] == []


# ---- every mentioned name exists


@pytest.mark.parametrize("contract", CONTRACTS)
def test_code_literals_on_a_page_name_existing_things(contract: str) -> None:
    assert [literal for literal in find_literals(contract) if not exists(literal)] == []


def exists(literal: str) -> bool:
    if literal.startswith("zarathustra "):
        return is_command(literal.split()[1:])
    if re.fullmatch(r"\w+\([\w, ]*\)", literal):
        return literal in list_signatures()
    if re.fullmatch(r"(zarathustra|services)\.[\w.]+", literal):
        return is_importable(literal)
    if "/" in literal:
        return (ROOT / literal).exists()
    return literal in list_words()


def is_command(words: list[str]) -> bool:
    command: click.Command | None = cli
    for word in words:
        command = command.commands.get(word) if isinstance(command, click.Group) else None
    return command is not None


def is_importable(dotted: str) -> bool:
    """Return whether a dotted name is an importable module or a member of one."""
    parts = dotted.split(".")
    for end in range(len(parts), 0, -1):
        try:
            found: Any = importlib.import_module(".".join(parts[:end]))
        except ModuleNotFoundError:
            continue
        for name in parts[end:]:
            found = getattr(found, name, None)
        return found is not None
    return False


@pytest.mark.parametrize(
    "literal",
    [
        "NotAnError(caller)",
        "NotProjectOwner(owner)",
        "withdrawEverything",
        "zarathustra admin mint",
        "zarathustra.sdk.publishing.owner.publish",
        "contracts/src/Market.sol",
    ],
)
def test_existence_check_detects_unknown_names(literal: str) -> None:
    assert not exists(literal)


# ---- signatures


def test_signatures_show_structs_and_indexed_parameters_as_in_the_source() -> None:
    signatures = build_signatures("ModelSubmission")
    assert "createProject(ProjectParams params) payable → uint256 projectId" in signatures
    assert "Withdrawn(address indexed account, address indexed token, address to, uint256 amount)" in signatures
    assert "0xd92e233d  ZeroAddress()" in signatures


@pytest.mark.parametrize("contract", PAGES)
def test_signature_lines_fit_the_screen(contract: str) -> None:
    assert [line for line in build_signatures(contract).split("\n") if len(line) > 120] == []


def test_page_without_markers_is_rejected() -> None:
    with pytest.raises(ValueError, match="the page of Timelock lacks the markers"):
        fill_page("# Timelock\n", "Timelock")
