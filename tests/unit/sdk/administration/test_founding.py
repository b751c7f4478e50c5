"""Tests of a new network's parameters, and of the choices that are refused before any gas is spent."""

import re
import tomllib
from dataclasses import replace
from pathlib import Path

import pytest

from tests.kit.paths import ROOT
from zarathustra.chain.deployments.deploy_parameters import DeploymentParameters, TimelockParameters
from zarathustra.chain.public_chains import MAINNET, SEPOLIA
from zarathustra.core.errors import Invalid
from zarathustra.core.types import ZERO_ADDRESS, Address
from zarathustra.sdk.administration.founding import Founding
from zarathustra.sdk.administration.website import WebsiteFolder

FOUNDER, *OPERATORS = (Address(bytes([number]) * 20) for number in range(1, 5))
FOUNDING = Founding(
    domain="ml.example.org",
    chain=SEPOLIA,
    founder=FOUNDER,
    operators=tuple(OPERATORS),
    public_rpc_urls=("https://rpc.example.org/eth_sepolia",),
    usdc=SEPOLIA.usdc,
)


def test_production_preset_only_adds_to_the_defaults() -> None:
    parameters = FOUNDING.build_parameters({})
    assert parameters == DeploymentParameters(
        TimelockParameters((FOUNDER,), (ZERO_ADDRESS,)), FOUNDER, FOUNDER, FOUNDER
    )
    assert list(parameters.founders) == OPERATORS
    assert [token.address for token in parameters.tokens] == [SEPOLIA.usdc]


def test_parameters_file_of_the_guide_overrides_the_preset() -> None:
    (text,) = re.findall("```toml\n(.*?)```", (ROOT / "docs/guides/open-a-network.md").read_text(), re.DOTALL)
    parameters = replace(FOUNDING, has_test_preset=True).build_parameters(tomllib.loads(text))
    assert (parameters.admin.delay_s, parameters.claim_time_s) == (172_800, 7_200)
    assert FOUNDER not in (parameters.guardian, parameters.resolver, parameters.treasury, *parameters.admin.proposers)
    assert [(token.address, token.prize_cap) for token in parameters.tokens] == [(SEPOLIA.usdc, 5_000 * 10**6)]


@pytest.mark.parametrize(
    "changes, overrides, cause",
    [
        ({"chain": MAINNET, "usdc": MAINNET.usdc, "has_test_preset": True}, {}, "too short"),
        ({"chain": MAINNET}, {}, "only Circle's"),
        ({"operators": OPERATORS[:2]}, {}, "needs 3 operators, and you named 2"),
        ({"operators": OPERATORS[:1] * 3}, {}, "twice"),
        ({"public_rpc_urls": ["http://rpc.example.org"]}, {}, "https://"),
        ({}, {"founders": ["0x" + "11" * 20]}, "not both"),
        ({}, {"coin_prize_cap": 1}, "not in USDC"),
        ({}, {"min_steak": 1}, "min_steak"),
    ],
)
def test_unsafe_choice_is_refused_with_its_cause(changes: dict, overrides: dict, cause: str) -> None:
    with pytest.raises(Invalid, match=cause):
        replace(FOUNDING, **changes).build_parameters(overrides)


@pytest.mark.parametrize(
    "rest",
    [
        "rpc.example/v3/SECRET0123456789abcde",
        "rpc.example/?k=SECRET",
        ":SECRET@rpc.example",
        f"{'0f' * 16}.rpc.example",
    ],
)
def test_public_rpc_url_with_a_key_is_refused_without_showing_it(rest: str) -> None:
    with pytest.raises(Invalid, match="seems to hold a key") as raised:
        replace(FOUNDING, public_rpc_urls=(f"https://{rest}",))
    assert "SECRET" not in str(raised.value)


def test_higher_minimum_fee_in_eth_keeps_the_exchange_rate_of_gas_quotes() -> None:
    (usdc,) = FOUNDING.build_parameters({"coin_min_fee": 10**15}).tokens
    assert usdc.min_fee == 3 * 10**6


def test_website_folder_is_completed_after_an_interruption_before_its_key(tmp_path: Path) -> None:
    (tmp_path / "relayer").mkdir()
    (tmp_path / "relayer" / "password").touch()
    folder, addresses = WebsiteFolder(tmp_path), set()
    for _ in range(2):
        folder.validate_unused()
        folder.prepare(ROOT / "deploy" / "compose", FOUNDING.public_rpc_urls)
        addresses.add(folder.relayer_address)
    assert len(addresses) == 1
    with pytest.raises(Invalid, match="not empty"):
        WebsiteFolder(tmp_path / "private").validate_unused()
