"""Pytest marks that choose which release of the contracts the `market` fixture deploys."""

import pytest

from zarathustra.chain.contract_releases import EIGHTH, FIFTH, FOURTH, NEWEST, SEVENTH, THIRD

on_old_contracts = pytest.mark.parametrize("market", [THIRD], ids=["0.3.0"], indirect=True)
on_fourth_contracts = pytest.mark.parametrize("market", [FOURTH], ids=["0.4.0"], indirect=True)
on_fifth_contracts = pytest.mark.parametrize("market", [FIFTH], ids=["0.5.0"], indirect=True)
on_unsealed_contracts = pytest.mark.parametrize("market", [SEVENTH], ids=["0.9.0"], indirect=True)
on_released_contracts = pytest.mark.parametrize("market", [EIGHTH], ids=["0.12.0"], indirect=True)
on_both_contracts = pytest.mark.parametrize(
    "market",
    [pytest.param(NEWEST, id="current"), pytest.param(THIRD, id="0.3.0", marks=pytest.mark.slow)],
    indirect=True,
)
