"""The demo: takes three projects from publication to payout, on one network.

This module runs f(x) = x², in which some operators lie. `kepler.market` runs an owner's module that contributors
improve in turn, and `competition` a contest with a hidden test set. The demo makes the same SDK calls as users, and
reports only results that it read from the chain.
"""

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

import aiohttp

from devnet.accounts import POLL_SECONDS, open_account
from devnet.bootstrap import ETHER, in_a_hurry
from devnet.competition import Plan, Results, hold_competition
from devnet.diamonds import ENTRANTS
from devnet.example import FOLDER, TRAINING_SCRIPT, load_artefacts
from devnet.kepler.market import CONTRIBUTORS, MarketResults, run_market
from devnet.keys import OperatorKeys
from devnet.network import Devnet, Misbehaviour
from devnet.running.children import run_python
from devnet.running.ledger import GasUse, fetch_events, fetch_gas
from devnet.running.progress import Progress
from devnet.submitting import submit, wait_for_release
from devnet.traffic import Traffic, count_signing_sites, fetch_traffic
from zarathustra.core.events import ChainEvent, TaskRejected, TaskSubmitted
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import Project, ProjectStatus, Submission
from zarathustra.core.types import ZERO_ADDRESS, Micro, ProjectId, SubmissionIndex, Wei
from zarathustra.drafting.baselines.networks import build_random_parameters
from zarathustra.formats.limits import MAX_REPORT_BYTES
from zarathustra.sdk.audits.verdicts import check_evidence, collect_evidence
from zarathustra.sdk.network.client import Client, Reader, open_client
from zarathustra.sdk.network.polling import wait_for_outcome, wait_for_project_open
from zarathustra.sdk.operators.transactions import claim_fees
from zarathustra.sdk.projects.definition import Terms
from zarathustra.sdk.projects.models import fetch_model
from zarathustra.sdk.publishing.owner import fund_project
from zarathustra.sdk.submissions import contributor as sdk_contributor

SETTLE_SECONDS = 180.0  # a generous time limit, after which the demo fails
COMPETITION_SECONDS = 2 * SETTLE_SECONDS
MARKET_SECONDS = 3 * SETTLE_SECONDS
ATTEMPT_BLOCKS = 60  # operators score all three projects at once, and a rejection ends an attempt early
LYING_ATTESTER = 3
IMPROVED, WORSE, COPY = (SubmissionIndex(index) for index in (1, 2, 3))
MISBEHAVIOUR = Misbehaviour(lying_performers_submission=WORSE, lying_attester=LYING_ATTESTER)
PORTAL_SECONDS = 20.0  # the portal is a second behind the chain

STORIES = {
    IMPROVED: "Submission 1: performer evaluates, attesters vote (operator 3 lies), certificate settles",
    WORSE: "Submission 2: its first performer lies and is rejected, the next attempt settles",
    COPY: "Submission 3: a copy of the champion gains nothing",
}

TERMS = Terms(
    pool=Wei(6 * ETHER),
    budget=Wei(ETHER),
    max_reward=Wei(2 * ETHER),
    bond=Wei(ETHER // 5),
    fee=Wei(ETHER // 20),
    tolerance=Micro(0),  # the example's scoring engine is bit-exact
    seed_delay=2,
    attempt_blocks=15,
    reveal_blocks=200,
    dispute_blocks=3,
)


@dataclass(frozen=True)
class Expectation:
    """An expected result, and whether the chain confirms it."""

    text: str
    is_met: bool


@dataclass
class Outcomes:
    """The demo's results, as read from the chain."""

    project_id: ProjectId
    project: Project
    submissions: dict[SubmissionIndex, Submission]
    events: list[ChainEvent]
    gas: list[GasUse]
    reports: dict[str, bytes]
    competition: Results
    market: MarketResults
    expectations: list[Expectation] = field(default_factory=list)
    traffic: Sequence[Traffic] = ()
    reward: Wei = Wei(0)
    operator_fees: Wei = Wei(0)

    @property
    def is_success(self) -> bool:
        return bool(self.expectations) and all(expectation.is_met for expectation in self.expectations)

    def expect(self, text: str, is_met: bool) -> None:
        self.expectations.append(Expectation(text, is_met))


async def run_demo(
    devnet: Devnet, progress: Progress, planning: Awaitable[Plan], *, skips_time: bool = False
) -> Outcomes:
    """Run the three projects side by side. `planning` yields the competition's project and models."""
    work = devnet.directory / "work"
    artefacts = load_artefacts()
    trained, worse = work / "trained.safetensors", work / "worse.safetensors"
    worse.write_bytes(build_random_parameters(artefacts.architecture, seed=3, scale=3.0))

    async with contextlib.AsyncExitStack() as stack:
        owner, host = [await stack.enter_async_context(open_account(devnet)) for _ in range(2)]
        first, second, third, *entrants = [
            await stack.enter_async_context(open_account(devnet, devnet.network_without_node))
            for _ in range(3 + len(ENTRANTS))
        ]

        stores = [site.store_url for site in devnet.sites]

        async def compete() -> Results:
            async with asyncio.timeout(COMPETITION_SECONDS):
                plan = await planning
                return await hold_competition(plan, host, entrants, progress, stores=stores, skips_time=skips_time)

        with progress.step("Owner publishes f(x) = x² and funds the project"):
            project_id = await fund_project(owner, artefacts, replace(TERMS, attempt_blocks=ATTEMPT_BLOCKS))
        competing = asyncio.create_task(compete())
        stack.callback(competing.cancel)
        others = asyncio.create_task(run_market_beside(competing, devnet, owner, progress))
        stack.callback(others.cancel)
        progress.say(f"watch it at {devnet.portal_url}/projects/{project_id}")
        with progress.step("Contributor 1 trains; the baseline is evaluated"):
            training = asyncio.create_task(train(FOLDER / "architecture.json", trained))
            project = await asyncio.wait_for(wait_for_project_open(owner.reader, project_id), SETTLE_SECONDS)
            await training
        progress.say(f"project {project_id} is {project.status.name}, champion score {show(project.champion_score)}")

        with progress.step("Contributor 1 seals the trained model and offers it"):
            await submit(first, project_id, trained)
        all_submitted = asyncio.Event()
        watching = asyncio.create_task(watch_outcomes(owner.reader, project_id, progress, all_submitted))
        stack.callback(watching.cancel)
        with progress.step("Contributor 2 offers a worse model; contributor 3 copies 1's once its key is public"):
            await submit(second, project_id, worse)
            await asyncio.wait_for(submit_copy(third, project_id, of=IMPROVED), SETTLE_SECONDS)
        all_submitted.set()
        submissions = await watching
        return await pay_and_check(devnet, progress, project_id, submissions, (first, second, third), others)


async def run_market_beside(
    competing: Awaitable[Results], devnet: Devnet, owner: Client, progress: Progress
) -> tuple[MarketResults, Results]:
    """Run the owner's module beside the competition, and record the time that this adds."""
    started = time.monotonic()

    async def improve() -> MarketResults:
        async with contextlib.AsyncExitStack() as stack, asyncio.timeout(MARKET_SECONDS):
            network = devnet.network_without_node
            clients = {name: await stack.enter_async_context(open_account(devnet, network)) for name in CONTRIBUTORS}
            results = await run_market(owner, clients, devnet.directory / "work", progress)
        progress.seconds["Market: all steps"] = time.monotonic() - started
        return results

    improving = asyncio.create_task(improve())
    try:
        competition = await competing
        competition_ended = time.monotonic()
        market = await improving
    finally:
        improving.cancel()
    progress.seconds["Market: after the competition had ended"] = time.monotonic() - competition_ended
    return market, competition


async def watch_outcomes(
    reader: Reader, project_id: ProjectId, progress: Progress, all_submitted: asyncio.Event
) -> dict[SubmissionIndex, Submission]:
    """Wait for the outcomes of the three submissions, in order."""
    submissions: dict[SubmissionIndex, Submission] = {}
    for index, story in STORIES.items():
        with progress.step(story):
            if index != IMPROVED:  # asking for a submission that does not exist yet is an error
                await all_submitted.wait()
            submission = await asyncio.wait_for(wait_for_outcome(reader, project_id, index), SETTLE_SECONDS)
        submissions[index] = submission
        progress.say(
            f"{submission.outcome.name}: champion {show(submission.champion_score)}, challenger "
            f"{show(submission.challenger_score)}, proven gain {show_gain(submission)}"
        )
    return submissions


async def pay_and_check(
    devnet: Devnet,
    progress: Progress,
    project_id: ProjectId,
    submissions: dict[SubmissionIndex, Submission],
    contributors: tuple[Client, Client, Client],
    others: Awaitable[tuple[MarketResults, Results]],
) -> Outcomes:
    """Withdraw what the contracts owe each account once the `others` have ended, and check the chain's state."""
    first, second, third = contributors
    reader = first.reader
    with progress.step("The reward's dispute window ends, a keeper releases it"):
        await asyncio.wait_for(wait_for_release(reader, project_id, IMPROVED), SETTLE_SECONDS)
    with progress.step("Anyone can check a verdict: seed, votes, report, scores and outcome of submission 1"):
        problems = check_evidence(await collect_evidence(reader, project_id, IMPROVED))
    market, competition = await others
    with progress.step("Contributors withdraw, operators claim their fees"):
        won = await sdk_contributor.withdraw(first)
        worse_credit = await reader.market.fetch_credit(second.address, ZERO_ADDRESS)
        copied_credit = await reader.market.fetch_credit(third.address, ZERO_ADDRESS)
        treasury_credit = await reader.market.fetch_credit(devnet.treasury, ZERO_ADDRESS)
        fees = await claim_and_withdraw_fees(devnet)
    with progress.step("Everything is read back from the chain"):
        async with in_a_hurry(devnet.chain, devnet.rpc):  # until the last event is final
            events = await fetch_events(reader.rpc, reader.deployment)
        outcomes = Outcomes(
            project_id=project_id,
            project=await reader.market.fetch_project(project_id),
            submissions=submissions,
            events=events,
            gas=await fetch_gas(reader.rpc, reader.deployment),
            reports=await fetch_reports(reader, events),
            competition=competition,
            market=market,
            traffic=[await fetch_traffic(devnet, site) for site in devnet.sites],
            reward=Wei(won - TERMS.bond),
            operator_fees=Wei(sum(fees.values())),
        )
    terms, expect = TERMS, outcomes.expect
    champion = await reader.market.fetch_champion_cid(project_id)
    worse_offer = await reader.market.fetch_offer(project_id, WORSE)
    expect("the baseline opened the project", outcomes.project.status is ProjectStatus.OPEN)
    expect("submission 1 improved the champion", submissions[IMPROVED].outcome is Outcome.IMPROVED)
    expect("another evaluation of submission 1 finds the same", not any(problems.values()))
    expect("the champion is submission 1's model", champion == submissions[IMPROVED].parameters_cid)
    expect("its contributor withdrew bond and reward", won == terms.bond + terms.max_reward)
    expect("submission 2 is worse", submissions[WORSE].outcome is Outcome.WORSE)
    expect("its contributor lost only the fee", worse_credit == terms.bond - terms.fee)
    expect("its key is not on chain, so it stays secret", worse_offer is not None and worse_offer.key is None)
    expect("the lying attester's share of the fees went to the treasury", treasury_credit > 0)
    expect("submission 3, the copy, improved nothing", submissions[COPY].outcome is Outcome.NOT_IMPROVED)
    expect("its contributor gets the bond back, less the fee", copied_credit == terms.bond - terms.fee)
    expect_liars_failed(devnet, outcomes)
    if len(devnet.sites) > 1:
        expect_gateways_crossed(devnet, outcomes)
    expect("both honest operators were paid", all(fees[number] > 0 for number in fees if number != LYING_ATTESTER))
    expect("the website shows the same outcomes", await shows_outcomes(devnet.portal_url, project_id, submissions))
    for text, is_met in {**competition.expectations, **market.expectations}.items():
        expect(text, is_met)
    return outcomes


async def shows_outcomes(
    portal_url: str, project_id: ProjectId, submissions: Mapping[SubmissionIndex, Submission]
) -> bool:
    """Poll the web portal's API, and return whether it shows these submissions' outcomes within PORTAL_SECONDS."""
    expected = {index: submission.outcome.name for index, submission in submissions.items()}
    address = f"{portal_url}/v1/projects/{project_id}/submissions"
    async with aiohttp.ClientSession(raise_for_status=True) as session:
        for _ in range(int(PORTAL_SECONDS / POLL_SECONDS)):
            with contextlib.suppress(aiohttp.ClientError):  # the portal may be restarting
                async with session.get(address) as response:
                    shown = {item["index"]: item["outcome"] for item in (await response.json())["items"]}
                if shown.items() >= expected.items():
                    return True
            await asyncio.sleep(POLL_SECONDS)
    return False


async def fetch_reports(reader: Reader, events: Sequence[ChainEvent]) -> dict[str, bytes]:
    """Return the attested evaluation report of every settled task, by file name."""
    settled = [event.fact for event in events if isinstance(event.fact, TaskSubmitted)]
    return {
        f"task-{fact.task_id.hex()[:8]}-attempt-{fact.attempt}.json": await reader.artefacts.fetch(
            fact.proof_of_task, max_bytes=MAX_REPORT_BYTES
        )
        for fact in settled
    }


def expect_liars_failed(devnet: Devnet, outcomes: Outcomes) -> None:
    """Add checks to the demo's `outcomes` that the dishonest operators had no effect on the result.

    The lying validator must have been outvoted. The lying performer's false score must have been rejected, and a later
    attempt must have completed that evaluation.
    """
    task_id = outcomes.submissions[WORSE].task_id
    rejected = [event.fact for event in outcomes.events if isinstance(event.fact, TaskRejected)]
    settled = [event.fact for event in outcomes.events if isinstance(event.fact, TaskSubmitted)]
    liar_bit = 1 << (LYING_ATTESTER - 1)  # the operators registered in the order of their numbers
    outcomes.expect(
        "the lying performer's evaluation was rejected",
        [(fact.task_id, fact.attempt) for fact in rejected] == [(task_id, 0)],
    )
    outcomes.expect(
        "and a later attempt settled the task",
        any(fact.task_id == task_id and fact.attempt > 0 for fact in settled),
    )
    outcomes.expect(
        "the lying attester is in no approving certificate",
        len(settled) > len(outcomes.submissions) and not any(fact.bitmap & liar_bit for fact in settled),
    )


def expect_gateways_crossed(devnet: Devnet, outcomes: Outcomes) -> None:
    """Add checks to the demo's `outcomes` that the sites, which share no broker and no store, worked together."""
    settled = [event.fact for event in outcomes.events if isinstance(event.fact, TaskSubmitted)]
    outcomes.expect(
        f"all {len(settled)} verdicts have votes from different Kafka brokers",
        all(count_signing_sites(devnet.sites, fact) > 1 for fact in settled),
    )
    outcomes.expect("each gateway imported its peer's records", all(one.records for one in outcomes.traffic))


async def claim_and_withdraw_fees(devnet: Devnet) -> dict[int, Wei]:
    """Claim and withdraw each operator's fees with its owner's account. Return the amounts by operator number."""

    async def claim_and_withdraw(keys: OperatorKeys) -> Wei:
        async with open_client(devnet.network, keys.owner, poll_seconds=POLL_SECONDS) as client:
            await claim_fees(client, keys.operator_id)
            owed = await client.reader.market.fetch_credit(keys.owner_address, ZERO_ADDRESS)
            return await sdk_contributor.withdraw(client) if owed > 0 else Wei(0)

    fees = await asyncio.gather(*(claim_and_withdraw(keys) for keys in devnet.operators))
    return {keys.number: fee for keys, fee in zip(devnet.operators, fees, strict=True)}


async def submit_copy(client: Client, project_id: ProjectId, *, of: SubmissionIndex) -> None:
    """Submit another contributor's model, which nobody can read before it has won."""
    await wait_for_outcome(client.reader, project_id, of)
    await submit(client, project_id, await fetch_model(client.reader, project_id, of))


async def train(architecture: Path, parameters: Path) -> None:
    """Train in a separate process, so that torch's memory is free afterwards."""
    await run_python(str(TRAINING_SCRIPT), str(architecture), str(parameters))


def show_gain(submission: Submission) -> str:
    return show(submission.gain_lower_bound) if submission.gain_lower_bound > 0 else "none"


def show(score: Micro) -> str:
    """Format a score as a decimal number."""
    return f"{score / 1_000_000:+.4f}"
