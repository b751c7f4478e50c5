"""Tests that the guide to calling the contracts directly, and its example scripts, match the ABI."""

import json
import re

from tests.kit.paths import ROOT
from zarathustra.chain.abi import MODEL_SUBMISSION, Parameter, load_abi
from zarathustra.chain.contract_releases import EIGHTH
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import SubmissionStatus

FOLDER = ROOT / "examples" / "by-abi"
PAGE = (ROOT / "docs" / "spec" / "contracts.md").read_text(encoding="utf-8").partition("## Use the contracts")[2]
SCRIPT, MODULE = ((FOLDER / name).read_text(encoding="utf-8") for name in ("commit.sh", "commit.mjs"))
FUNCTIONS = load_abi(MODEL_SUBMISSION).functions


def test_documented_functions_and_parameters_match_the_abi() -> None:
    named = dict(re.findall(r"`(\w+)\((\w+(?:, \w+)*)\)`", PAGE))
    own = {name: parameters.split(", ") for name, parameters in named.items() if name not in {"approve", "keccak256"}}
    assert own.keys() >= {"getProject", "commitmentOf", "commit", "reveal", "getSubmission", "withdraw", "release"}
    for name, parameters in own.items():
        assert [parameter.name for parameter in FUNCTIONS[name].inputs] == parameters


def fields_of(function: str) -> tuple[Parameter, ...]:
    return FUNCTIONS[function].outputs[0].components


def test_struct_field_positions_in_the_script_match_the_abi() -> None:
    types = "".join(re.findall(r"^types\+?=(.*)$", SCRIPT, re.MULTILINE))
    shared = EIGHTH.load_abi(MODEL_SUBMISSION).functions["getProject"].outputs[0].components  # later markets append
    structs = (fields_of("getProject")[: len(shared)], fields_of("getSubmission"))
    assert types == "".join(",".join(field.type for field in struct) for struct in structs)
    project, submission = structs
    assert [project[place].name for place in (2, 4, 15, 17)] == ["token", "poolFree", "maxReward", "bond"]
    assert (submission[2].name, submission[3].name) == ("status", "outcome")


def test_outcome_and_status_numbers_in_examples_match_the_contract() -> None:
    names = [outcome.name for outcome in Outcome]
    assert re.findall(r"\w+", re.findall(r"^outcomes=\((.*)\)$", SCRIPT, re.MULTILINE)[0]) == names
    assert re.findall(r"\w+", re.findall(r"const OUTCOMES = \[(.*?)\]", MODULE, re.DOTALL)[0]) == names
    final = str(SubmissionStatus.FINAL.value)
    assert re.findall(r"^final=(\d+)$", SCRIPT, re.MULTILINE) == [final]
    assert re.findall(r"^const FINAL = (\d+)$", MODULE, re.MULTILINE) == [final]


def test_lockfile_pins_viem_and_contains_no_registry_urls() -> None:
    wanted = json.loads((FOLDER / "package.json").read_text())["dependencies"]
    lock = json.loads((FOLDER / "package-lock.json").read_text())["packages"]
    assert {name: lock[f"node_modules/{name}"]["version"] for name in wanted} == wanted
    assert all("integrity" in package and "resolved" not in package for name, package in lock.items() if name)
