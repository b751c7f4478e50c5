"""Tests that rerunning `project publish` finds the payment journal of an interrupted run."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from tests.kit.chain.deployment import DEPLOYMENT
from zarathustra.chain.contract_releases import EIGHTH
from zarathustra.core.types import Address, Wei
from zarathustra.sdk.projects.definition import Artefacts, Terms
from zarathustra.sdk.projects.terms import parse_terms
from zarathustra.sdk.publishing.folders import ANY_LIMITS, LocalProject
from zarathustra.sdk.publishing.journal import open_project_payment

ARTEFACTS = Artefacts(b"architecture", b"parameters", b"evaluator", b"metadata", b"data")
PROJECT = LocalProject(Path("/home/ada/houses"), ARTEFACTS, Terms(Wei(6), Wei(5), Wei(4), Wei(3), Wei(1)))
# The file that `project publish` of release 0.2.0 opens for this project.
JOURNAL = "31337-dc386479e8d2437bba2da6cd9e5b567da01d8914991b34a3403b94dea9e2806d.json"
AMOUNTS = "pool = 6000\nbudget = 5000\nmax_reward = 4000\nbond = 3000\nfee = 1000\n"
CAPPED = f'{AMOUNTS}reward_rule = "capped"\nreward_rate = 2\n'
COMPETITION = 'fee = "0.01 ETH"\ndeadline = 2027-02-01\n'
# The digests in the names of the journals that release 0.11.0 opens for these terms.
DIGESTS = {
    AMOUNTS: "bd0a3decd1b7df1e0e5ff5f5787fc38bbe158ab201b589f513f0eac4ee6d6c22",
    CAPPED: "f8e754fefc8c13d1dad9a5a4b7c2d67a2500894680bca88bc176a56aad17ab87",
    f'{CAPPED}allow_uncapped = true\nopen_blocks = "90 days"': (
        "bbc3abeb331e535238d748978c34522f7180f3b34bdc566595f5a4cadb15f5b0"
    ),
    f'{COMPETITION}prize = "2 ETH"\nbaseline_loss = 0.5\nmargin = 0.01': (
        "4f26b65090b9aeaf3ce4802ace6e4bfbd00332d937c333628eca9126efa7f02e"
    ),
    f"{COMPETITION}invited_entries = 2": "1016f25d34dc65f3d1b8a0402da4a31e3fb22bc7b3fead17d2fe0f9b966514cd",
}


@pytest.fixture
def journals(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    (folder := tmp_path / "zarathustra" / "payments").mkdir(parents=True)
    return folder


def begin_payment(journal: Path) -> None:
    journal.write_text(json.dumps({"format": "payment/1", "nonce": 7, "hashes": ["ab" * 32], "is_done": False}))


@pytest.mark.parametrize(("deadline", "is_begun"), [(0, True), (1_800_000_000, False)])
def test_payment_started_by_release_0_2_0_is_found_only_for_the_same_project(
    deadline: int, is_begun: bool, journals: Path
) -> None:
    begin_payment(journals / JOURNAL)
    deployment = replace(DEPLOYMENT, model_submission=Address(b"\x03" * 20))
    project = replace(PROJECT, terms=replace(PROJECT.terms, deadline=deadline))
    assert open_project_payment(deployment, Address(b"\x07" * 20), project).is_begun is is_begun


@pytest.mark.parametrize("terms", DIGESTS, ids=["fixed", "capped", "allow_uncapped", "prize", "class"])
def test_payment_started_by_release_0_11_0_is_found(terms: str, journals: Path) -> None:
    begin_payment(journals / f"31337-{DIGESTS[terms]}.json")
    project = replace(PROJECT, terms=parse_terms(terms, ANY_LIMITS))
    assert open_project_payment(DEPLOYMENT, Address(b"\x07" * 20), project).is_begun


def test_payment_with_a_default_pool_is_found_after_the_network_gets_the_new_market(journals: Path) -> None:
    project = replace(PROJECT, terms=parse_terms(CAPPED.replace("pool = 6000\n", ""), ANY_LIMITS))
    older, account = replace(DEPLOYMENT, release=EIGHTH), Address(b"\x07" * 20)
    begin_payment(open_project_payment(older, account, project)._path)
    assert open_project_payment(DEPLOYMENT, account, project).is_begun
