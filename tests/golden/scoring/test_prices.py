"""Tests that the float32 engine's op costs and limits never change, since they decide which models are valid."""

import json
from dataclasses import astuple

from tests.golden.make_prices import GOLDEN_FILE, compute_price
from zarathustra.formats.ops.open_ops import OPEN_OPERATIONS
from zarathustra.formats.ops.prices import FLOAT32_LARGE_PRICE, FLOAT32_PRICE

CASES = json.loads(GOLDEN_FILE.read_text())


def test_prices_of_the_golden_graphs_are_unchanged() -> None:
    assert {case["op"] for case in CASES} >= OPEN_OPERATIONS.keys()
    for case in CASES:
        assert compute_price(case) == case["price"], case["nodes"]


def test_limits_of_both_engines_are_unchanged() -> None:
    common = (1, 1024, 2048, 256, 8192, 192)
    standard = (12 * 10**12, 10**11, 128 * 10**6, 32, 50 * 10**6, 256 * 2**20, 2**23, 512, 10**8)
    large = (48 * 10**12, 10**12, 2 * 10**9, 32, 150 * 10**6, 288 * 2**20, 2**25, 1024, 2 * 10**8)
    assert (astuple(FLOAT32_PRICE), astuple(FLOAT32_LARGE_PRICE)) == (common + standard, common + large)
