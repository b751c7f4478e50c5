"""Tests for the check that a network's contracts, equipment and formats can host a project."""

import json
from dataclasses import replace

import pytest

from tests.kit.chain.competition import ARTEFACTS as COMPETITION
from tests.kit.chain.competition import PRIZE_ARTEFACTS, PRIZE_TERMS
from tests.kit.chain.deployment import DEPLOYMENT, build_record
from tests.kit.simnet.projects import ARTEFACTS, TERMS
from zarathustra.chain.contract_releases import EIGHTH, FOURTH, NEWEST, SECOND, SIXTH, THIRD, Release
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Rule
from zarathustra.core.project import RewardRule
from zarathustra.core.types import Micro
from zarathustra.sdk.network.config import Network, NetworkFile
from zarathustra.sdk.projects.definition import Artefacts, Terms
from zarathustra.sdk.projects.terms import parse_terms
from zarathustra.sdk.publishing.folders import ANY_LIMITS
from zarathustra.sdk.publishing.network_support import reduce_terms, validate_network_file

BARE = Network((), "", DEPLOYMENT, engines=(), formats=())
CAPPED = replace(TERMS, reward_rule=RewardRule.CAPPED)


def on_engine(name: str) -> Artefacts:
    return replace(ARTEFACTS, architecture=json.dumps(json.loads(ARTEFACTS.architecture) | {"engine": name}).encode())


def with_contracts(release: Release) -> Network:
    return NetworkFile(("http://node",), "http://store", build_record(release=release)).network


@pytest.mark.parametrize("artefacts", [on_engine("exact"), on_engine("float32"), PRIZE_ARTEFACTS])
def test_standard_formats_and_engines_need_no_listing(artefacts: Artefacts) -> None:
    validate_network_file(BARE, artefacts, TERMS)


@pytest.mark.parametrize("engine", ["float32-large", "exact-large", "cpu", "cuda"])
def test_equipment_must_be_listed(engine: str) -> None:
    terms = replace(TERMS, tolerance=Micro(10))
    with pytest.raises(Invalid, match=f"needs the engine {engine}.*administrator.*`engines`"):
        validate_network_file(BARE, on_engine(engine), terms)
    validate_network_file(replace(BARE, engines=(engine,)), on_engine(engine), terms)


def test_gpu_engine_needs_its_own_tolerance() -> None:
    with pytest.raises(Invalid, match="tolerance: must be at least 10"):
        validate_network_file(replace(BARE, engines=("cuda",)), on_engine("cuda"), replace(TERMS, tolerance=Micro(9)))


def test_later_format_must_be_listed() -> None:
    later = replace(ARTEFACTS, evaluator=b"from zarathustra.formats.versions import EVALUATOR_99\n")
    with pytest.raises(Invalid, match=r"needs evaluator/99.*administrator.*FORMATS.*`formats`"):
        validate_network_file(BARE, later, TERMS)
    validate_network_file(replace(BARE, formats=("evaluator/99",)), later, TERMS)


@pytest.mark.parametrize(
    ("release", "artefacts", "terms", "feature"),
    [
        (SECOND, COMPETITION, TERMS, "a hidden test set"),
        (THIRD, PRIZE_ARTEFACTS, PRIZE_TERMS, "a guaranteed prize"),
        (FOURTH, PRIZE_ARTEFACTS, replace(PRIZE_TERMS, invited_entries=1), "invitations"),
        (FOURTH, PRIZE_ARTEFACTS, replace(PRIZE_TERMS, min_gain=Micro(2)), "a margin"),
        (SIXTH, ARTEFACTS, CAPPED, "the cap"),
    ],
)
def test_old_contracts_are_refused(release: Release, artefacts: Artefacts, terms: Terms, feature: str) -> None:
    with pytest.raises(Invalid, match=f"do not support {feature}.*administrator to add the new market"):
        validate_network_file(with_contracts(release), artefacts, terms)
    validate_network_file(with_contracts(NEWEST), artefacts, terms)


def test_cap_that_the_terms_may_lose_is_an_objection() -> None:
    (finding,) = validate_network_file(with_contracts(SIXTH), ARTEFACTS, replace(CAPPED, allow_uncapped=True))
    assert finding.rule is Rule.DROPPED_CAP


@pytest.mark.parametrize(
    ("release", "lines", "rewards"),
    [
        (NEWEST, 'reward_rule = "capped"', 1),
        (NEWEST, 'reward_rule = "fixed"', 1),
        (NEWEST, 'reward_rule = "linear"', 2),
        (EIGHTH, 'reward_rule = "capped"', 2),
        (EIGHTH, 'reward_rule = "capped"\npool = "1 ETH"', 1),
        (NEWEST, 'reward_rule = "capped"\npool = "3 ETH"', 3),
    ],
)
def test_default_pool_is_one_reward_unless_a_small_win_would_end_the_project(release, lines, rewards):
    amounts = 'max_reward = "1 ETH"\nbudget = "1 ETH"\nbond = "0.1 ETH"\nfee = "0.01 ETH"\nreward_rate = "1000 gwei"'
    terms = reduce_terms(parse_terms(f"{amounts}\n{lines}", ANY_LIMITS), release)
    assert reduce_terms(terms, release).pool == terms.pool == rewards * terms.max_reward
