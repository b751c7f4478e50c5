"""Tests that the input for solc has the same settings as Forge, and includes every source file."""

import tomllib
from pathlib import Path

import pytest

from tests.kit.solidity import make_contracts
from tools.contracts.solidity import CONTRACTS, EVM_VERSION, parse_sources, read_sources


def test_evm_version_matches_the_forge_configuration() -> None:
    settings = tomllib.loads((CONTRACTS / "foundry.toml").read_text())["profile"]["default"]
    assert settings["evm_version"] == EVM_VERSION


def test_read_sources_returns_all_our_files_and_their_imports() -> None:
    texts = read_sources(CONTRACTS)
    ours = {path.relative_to(CONTRACTS).as_posix() for path in CONTRACTS.glob("src/**/*.sol")}
    assert ours <= texts.keys()
    assert "node_modules/@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol" in texts
    assert not any(path.startswith("test/") for path in texts)


def test_files_that_import_each_other_each_get_a_syntax_tree(tmp_path: Path) -> None:
    contracts = make_contracts(
        tmp_path,
        {
            "src/A.sol": 'import {B} from "./libraries/B.sol";\ncontract A { function f() external pure { B.g(); } }',
            "src/libraries/B.sol": "library B { function g() internal pure {} }",
        },
    )
    trees = parse_sources(contracts).trees
    assert {path: tree["nodeType"] for path, tree in trees.items()} == {
        "src/A.sol": "SourceUnit",
        "src/libraries/B.sol": "SourceUnit",
    }


def test_compile_error_is_raised_with_the_solc_message(tmp_path: Path) -> None:
    contracts = make_contracts(tmp_path, {"src/A.sol": "contract A { uint256 x = true; }"})
    with pytest.raises(ValueError, match="not implicitly convertible"):
        parse_sources(contracts)
