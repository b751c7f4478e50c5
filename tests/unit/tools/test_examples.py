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
def test_docstrings__each_example__gives_what_it_says(name: str) -> None:
    results = doctest.testmod(importlib.import_module(name))
    assert results.attempted > 0
    assert results.failed == 0
