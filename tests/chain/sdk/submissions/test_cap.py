"""What owners and contributors learn about the cap, and how it protects a queued model. Dry runs use the sandbox."""

from dataclasses import replace
from math import asinh

import pytest

from tests.kit.chain.accounts import open_account, publish
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, ETHER, OWNER, Verdict, deploy_release, open_market
from tests.kit.chain.releases import on_unsealed_contracts
from tests.kit.dry_runs import EXPOSED, FORCED, UNTRIED, lack_sandbox
from tests.kit.goals import write_report
from tests.kit.line_project import GOAL, LINE_TERMS, build_artefacts, build_model, open_with_key
from tests.kit.publishing import publish_project
from tests.kit.waiting import within
from zarathustra.chain.contract_releases import SIXTH
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Rule, parse_accept
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import RewardRule
from zarathustra.sdk.audits.verdicts import check_evidence, collect_evidence
from zarathustra.sdk.evaluation import dry_runs
from zarathustra.sdk.projects.cap_warnings import fetch_contributor_warnings, fetch_owner_warnings
from zarathustra.sdk.projects.champion_records import fetch_champion_record
from zarathustra.sdk.submissions.contributor import commit, create_ticket, reveal
from zarathustra.sdk.submissions.flow import commit_model, enter, find_ticket, resume_submission
from zarathustra.sdk.submissions.progress import fetch_progress
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.store.unixfs import compute_cid

pytest_plugins = ["tests.kit.chain.anvil_fixture", "tests.kit.in_process_scoring"]

RATE = 2 * 10**11
CAPPED = replace(LINE_TERMS, reward_rule=RewardRule.CAPPED, reward_rate=RATE, max_reward=ETHER, pool=3 * ETHER)


def score(loss):
    return round(-1e6 * asinh(loss / GOAL))


@pytest.fixture
def client(market, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    return open_with_key(market, ACCOUNTS[CONTRIBUTOR])


async def build_verdict(market, champion, challenger, spread=0.0):
    report = await market.artefacts.add(write_report([score(challenger - spread), score(challenger + spread)] * 16))
    old, new = score(champion), score(challenger)
    return Verdict(champion_score=old, challenger_score=new, gain_lower_bound=new - old, report_cid=report)


async def open_project(market, *, measured=1.0, spread=0.0, terms=CAPPED):
    """Publish a project whose baseline has a true loss of 1."""
    await publish(
        market, terms, artefacts=build_artefacts(), verdict=await build_verdict(market, measured, measured, spread)
    )


async def reveal_as_owner(market, loss):
    owner = open_account(market, ACCOUNTS[OWNER])
    ticket = await create_ticket(owner, 1, await owner.writer.add(build_model(loss)))
    await reveal(owner, ticket, await commit(owner, ticket))


async def test_dry_run_predicts_a_capped_miss_and_a_capped_win_and_both_verify(market, client):
    await open_project(market, measured=0.25)
    assert (
        "28% of the reward may go unpaid" in (await fetch_owner_warnings(client.reader, 1))[0].describe()
    )  # 0.2 × ln 4
    await reveal_as_owner(market, 0.5)
    await market.certify(await build_verdict(market, 1, 0.5))
    assert "needs MAE 0.20" in (await fetch_contributor_warnings(client.reader, 1))[0].describe()  # 0.125 × exp 0.5
    unpaid = RATE * (score(0.125) - score(0.25)) + ETHER // 10 - RATE * (score(0.5) - score(1))

    for index, loss, reward in ((2, 0.25, 0), (3, 0.125, unpaid)):
        trial = await dry_runs.try_model(client.reader, 1, build_model(loss))
        await reveal_as_owner(market, loss)
        await market.certify(await build_verdict(market, 0.5, loss))
        progress, evidence = (
            await fetch_progress(client.reader, 1, index),
            await collect_evidence(client.reader, 1, index),
        )

        assert (trial.reward, evidence.cap.reward) == (reward, reward)
        assert (trial.outcome, trial.miss) == (progress.submission.outcome, progress.miss)
        assert ("already paid" in trial.miss) == (trial.promotion_chance == 0) == (reward == 0)
        assert ("The cap reduced the reward from 0.27" in progress.explanation) == (reward > 0)
        assert "The cap takes" in " ".join(trial.warnings)
        assert [check_evidence(evidence)[name] for name in ("scores", "outcome", "reward")] == ["", "", ""]
        assert check_evidence(replace(evidence, cap=replace(evidence.cap, reward=reward + 1)))["reward"]


@pytest.mark.parametrize(
    ("loss", "accepts_cap", "outcome"),
    [(0.125, False, Outcome.UNREVEALED), (0.125, True, Outcome.NONE), (0.02, False, Outcome.NONE)],
)
@on_unsealed_contracts
@pytest.mark.usefixtures("in_process_scoring")
async def test_overtaken_model_stays_private_if_the_cap_halves_its_reward(
    market, client, tmp_path, loss, accepts_cap, outcome
):
    tickets = TicketFolder(tmp_path / "tickets")
    await open_project(market, measured=0.25)
    assert (await dry_runs.try_model(client.reader, 1, build_model(loss))).cap_loss == 0
    await reveal_as_owner(market, 0.5)
    accepted = FORCED | {Rule.CAPPED_REWARD} if accepts_cap else FORCED
    index = await commit_model(client, tickets, 1, build_model(loss), score=lack_sandbox, accepted=accepted)
    await market.certify(await build_verdict(market, 1, 0.5))

    await within(resume_submission(client, tickets, *await find_ticket(client, tickets, 1, index)))

    submission = await market.reader.fetch_submission(1, index)
    assert (submission.outcome, bool(submission.parameters_cid)) == (outcome, outcome is Outcome.NONE)


@pytest.mark.parametrize(("measured", "outcome"), [(0.25, Outcome.UNREVEALED), (1, Outcome.NONE)])
@on_unsealed_contracts
async def test_unchecked_overtaken_model_stays_private_only_if_the_cap_is_used_up(
    market, client, tmp_path, measured, outcome
):
    tickets = TicketFolder(tmp_path / "tickets")
    await open_project(market, measured=measured)
    await reveal_as_owner(market, 0.5)
    (await fetch_champion_record(client.reader, 1)).save_dry_run(compute_cid(build_model(0.125)), Outcome.IMPROVED)
    index = await commit_model(client, tickets, 1, build_model(0.125), accepted=EXPOSED)
    await market.certify(await build_verdict(market, 1, 0.5))

    await within(resume_submission(client, tickets, *await find_ticket(client, tickets, 1, index), score=lack_sandbox))

    assert (await market.reader.fetch_submission(1, index)).outcome is outcome


@pytest.mark.usefixtures("in_process_scoring")
async def test_no_bond_is_paid_if_a_win_during_the_command_halves_the_reward(market, client, tmp_path):
    tickets, model = TicketFolder(tmp_path / "tickets"), build_model(0.125)
    await open_project(market, measured=0.25)
    trial = await dry_runs.try_model(client.reader, 1, model)
    await reveal_as_owner(market, 0.6)
    await market.certify(await build_verdict(market, 1, 0.6))
    await reveal_as_owner(market, 0.15)

    async def score_while_the_owner_wins(*_):
        if await market.tasks.fetch_open_tasks():
            await market.certify(await build_verdict(market, 0.6, 0.15))
        return replace(trial, cap_loss=0.5)

    with pytest.raises(Invalid, match="capped-reward"):
        await within(enter(client, tickets, 1, model, score=score_while_the_owner_wins, accepted=EXPOSED))
    assert not await market.reader.fetch_indexes_of(1, client.address)
    price = trial.reward // 100  # the cap leaves less than the lowest default price
    assert (
        await within(
            enter(client, tickets, 1, model, score=score_while_the_owner_wins, accepted=EXPOSED, min_reward=price)
        )
    ).index == 3


@pytest.mark.parametrize(("spread", "is_noisy"), [(0.3, False), (0.4, True)])
async def test_submission_warns_of_a_noisy_test_without_running_it(market, client, tmp_path, spread, is_noisy):
    notices = []
    await open_project(market, spread=spread, terms=replace(CAPPED, reward_rate=10**12))
    await commit_model(
        client, TicketFolder(tmp_path / "tickets"), 1, build_model(0.5), notices.append, **UNTRIED, min_reward=0
    )
    assert any("The test is noisy" in notice.text for notice in notices) == is_noisy  # spread / √31 against 6 %
    assert await fetch_owner_warnings(client.reader, 1) == []


async def test_contributor_is_told_if_the_noise_cannot_be_checked(market, client):
    verdict = replace(await build_verdict(market, 1, 1), report_cid=compute_cid(b"a report that nobody stores"))
    await publish(market, CAPPED, artefacts=build_artefacts(), verdict=verdict)
    [warning] = map(str, await fetch_contributor_warnings(client.reader, 1))
    assert "noise is unknown" in warning


async def test_old_market_drops_the_cap_only_with_force_and_if_the_terms_allow_it(rpc):
    market = open_market(rpc, await deploy_release(rpc, SIXTH))
    await market.register_operators()
    owner, saved = open_account(market, ACCOUNTS[OWNER]), replace(CAPPED, allow_uncapped=True)
    for terms, force in ((CAPPED, True), (saved, False)):
        with pytest.raises(Invalid, match="do not support the cap"):
            await publish_project(owner, build_artefacts(), terms, accepted=parse_accept(force=force))
    await publish_project(owner, build_artefacts(), saved, accepted=parse_accept(force=True))
    await market.certify(await build_verdict(market, 1, 1))

    assert (await market.reader.fetch_stored_project(1)).reward_rule is RewardRule.LINEAR
    [warning] = map(str, await fetch_owner_warnings(open_account(market, ACCOUNTS[OWNER]).reader, 1))
    assert "drain the pool" in warning
    assert "--after" not in warning


async def test_owner_of_an_uncapped_project_is_pointed_to_a_successor(market, client):
    await open_project(market, terms=replace(CAPPED, reward_rule=RewardRule.LINEAR))
    assert "--after 1" in (await fetch_owner_warnings(client.reader, 1))[0].describe()
