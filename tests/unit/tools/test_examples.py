"""Run the doctest examples in the `tools` package."""

import doctest
import importlib

import pytest

MODULES = (
    "tools.contracts.coverage",
    "tools.contracts.slither",
    "tools.contracts.solidity",
)


@pytest.mark.parametrize("name", MODULES)
def test_docstring_examples_produce_their_documented_output(name: str) -> None:
    results = doctest.testmod(importlib.import_module(name))
    assert results.attempted > 0
    assert results.failed == 0
