"""Tests on deployment files from earlier releases, whose code hashes came from a real node."""

import pytest

from tests.kit.paths import GOLDEN
from zarathustra.chain.contract_releases import FOURTH
from zarathustra.chain.deployments.deployment import dump_record, load_record
from zarathustra.chain.deployments.releases import FIRST, SECOND, THIRD, Release, compute_codes
from zarathustra.core.keccak import keccak


@pytest.mark.parametrize("name, release, later_markets", [("first", FIRST, 0), ("second", SECOND, 1)])
def test_deployment_file_of_an_earlier_release_is_recognised_and_round_trips(
    name: str, release: Release, later_markets: int
) -> None:
    path = GOLDEN / f"{name}_release.json"
    record = load_record(path)
    deployment = record.deployment
    assert (deployment.release, deployment.holdouts) == (release, {})
    assert [market.release for market in deployment.later_markets] == [release] * later_markets
    assert dump_record(record) == path.read_text()


def test_deployment_file_of_the_third_release_is_recognised_and_round_trips() -> None:
    path = GOLDEN / "third_release.json"
    record = load_record(path)
    assert (record.deployment.release, list(record.deployment.holdouts)) == (THIRD, [0])
    assert dump_record(record) == path.read_text()


def test_deployment_file_of_the_fourth_release_has_its_frozen_code_and_round_trips() -> None:
    """The test compares code, because a deployment counts as the newest release whose contracts are the same."""
    path = GOLDEN / "fourth_release.json"
    record = load_record(path)
    codes = compute_codes(FOURTH, record.chain_id, record.addresses, record.parameters)
    assert {name: keccak(code) for name, code in codes.items()} == {
        name: record.contracts[name].code_hash for name in FOURTH.contracts
    }
    assert record.deployment.release.has_guarantees
    assert dump_record(record) == path.read_text()
