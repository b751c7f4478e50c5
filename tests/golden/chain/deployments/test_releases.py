"""Tests on deployment files from earlier releases, whose code hashes came from a real node."""

import pytest

from tests.kit.paths import GOLDEN
from zarathustra.chain.contract_releases import EIGHTH, FIFTH, FOURTH, SEVENTH, SIXTH
from zarathustra.chain.deployments.deployment import dump_record, load_record, parse_record
from zarathustra.chain.deployments.releases import FIRST, SECOND, THIRD, Release


@pytest.mark.parametrize("name, release, later_markets", [("first", FIRST, 0), ("second", SECOND, 1)])
def test_deployment_file_of_an_earlier_release_is_recognised_and_round_trips(
    name: str, release: Release, later_markets: int
) -> None:
    path = GOLDEN / f"{name}_release.json"
    record = load_record(path)
    deployment = record.deployment
    assert (deployment.release, deployment.holdouts) == (release, {})
    assert [market.release for market in deployment.later_markets] == [release] * later_markets
    assert parse_record(dump_record(record)) == record


@pytest.mark.parametrize("name, release", [("third", THIRD), ("fourth", FOURTH), ("fifth", FIFTH), ("sixth", SIXTH)])
def test_deployment_file_with_a_holdout_is_recognised_and_round_trips(name: str, release: Release) -> None:
    path = GOLDEN / f"{name}_release.json"
    record = load_record(path)
    assert (record.deployment.release, list(record.deployment.holdouts)) == (release, [0])
    assert parse_record(dump_record(record)) == record


def test_deployment_file_from_before_sealed_models_is_recognised_and_round_trips() -> None:
    path = GOLDEN / "seventh_release.json"
    record = load_record(path)
    deployment = record.deployment
    assert [deployment.release, *(market.release for market in deployment.later_markets)] == [SEVENTH, SEVENTH]
    assert (deployment.operator_keys, deployment.sealing_markets) == (None, set())
    assert parse_record(dump_record(record)) == record


def test_deployment_file_with_the_earlier_builds_of_gateways_and_operator_keys_is_recognised() -> None:
    record = load_record(GOLDEN / "eighth_release.json")
    deployment = record.deployment
    assert (deployment.release, deployment.sealing_markets) == (EIGHTH, {0})
    assert None not in (deployment.gateways, deployment.operator_keys)
    assert parse_record(dump_record(record)) == record
