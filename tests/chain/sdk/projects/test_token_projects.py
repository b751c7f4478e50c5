"""Tests of SDK calls for projects that pay in an ERC-20 token, with two kinds of token."""

from collections.abc import Awaitable, Callable

import pytest
import pytest_asyncio

from devnet.example import load_artefacts
from devnet.token import MIN_FEE, PLAIN, RESET_FIRST, SUPPLY, deploy_token
from tests.kit.chain.accounts import open_account, publish
from tests.kit.chain.anvil import mine
from tests.kit.chain.market import ACCOUNTS, CONTRIBUTOR, DEV_KEYS, IMPROVED, OWNER, TestMarket, make_sender
from tests.kit.publishing import publish_project
from zarathustra.chain.tokens import TokenContract
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, Cid, ProjectId, SubmissionIndex, Wei
from zarathustra.sdk.accounts.payments import prepare_payment
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.projects.definition import Terms
from zarathustra.sdk.publishing.owner import top_up
from zarathustra.sdk.submissions.contributor import commit, create_ticket, reveal, withdraw

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

FAUCET = DEV_KEYS[3]
POOL, BUDGET, REWARD = Wei(7_000 * MIN_FEE + 1), Wei(50 * MIN_FEE + 3), Wei(900 * MIN_FEE + 5)
BOND, FEE = Wei(40 * MIN_FEE + 7), Wei(MIN_FEE + 11)
OWNER_HOLDS, CONTRIBUTOR_HOLDS = Wei(20_000 * MIN_FEE), Wei(100 * MIN_FEE)
DISPUTE_BLOCKS = 3
CID = Cid("bafkchallenger")

# Raw bytecode. The first contract returns 1 for every call. The second returns 255, but 0 for `allowance`.
ANSWERS_ONE = "0x600160005260206000f3"
ALLOWS_NOTHING = "0x63dd62ed3e60003560e01c1460195760ff60005260206000f35b600060005260206000f3"


class TokenMarket:
    """The contracts, an accepted token, and an owner and a contributor who hold that token."""

    def __init__(self, market: TestMarket, token: Address) -> None:
        self.market = market
        self.token = token
        self.owner, self.contributor = (open_account(market, ACCOUNTS[number]) for number in (OWNER, CONTRIBUTOR))

    @property
    def terms(self) -> Terms:
        return Terms(
            pool=POOL,
            budget=BUDGET,
            max_reward=REWARD,
            bond=BOND,
            fee=FEE,
            seed_delay=2,
            attempt_blocks=20,
            dispute_blocks=DISPUTE_BLOCKS,
            token=self.token,
        )

    def hold(self, client: Client) -> TokenContract:
        return TokenContract(self.market.rpc, client.sender, self.token)

    async def fetch_balance(self, account: Address) -> Wei:
        return await self.hold(self.owner).fetch_balance(account)

    async def fetch_allowance(self, client: Client) -> Wei:
        return await self.hold(client).fetch_allowance(self.market.deployment.model_submission)

    async def publish(self) -> ProjectId:
        return await publish(self.market, self.terms)


OpenMarket = Callable[[str], Awaitable[TokenMarket]]


@pytest_asyncio.fixture
async def open_market(market: TestMarket) -> OpenMarket:
    async def build(name: str) -> TokenMarket:
        token = await market.offer_token(make_sender(market.rpc, FAUCET), name=name)
        await token.give(market.owner.address, OWNER_HOLDS)
        await token.give(market.contributor.address, CONTRIBUTOR_HOLDS)
        return TokenMarket(market, token.address)

    return build


@pytest.mark.parametrize("name", [PLAIN, RESET_FIRST])
async def test_token_balances_are_exact_from_publishing_to_withdrawal(open_market: OpenMarket, name: str) -> None:
    there = await open_market(name)
    owner, contributor, escrow = there.owner, there.contributor, there.market.deployment.model_submission
    project_id = await there.publish()
    assert await there.fetch_balance(escrow) == POOL + BUDGET
    assert await there.fetch_allowance(owner) == 0

    await top_up(owner, project_id, pool=Wei(13), budget=Wei(17))
    ticket = await create_ticket(contributor, project_id, CID)
    index = await commit(contributor, ticket)
    assert await there.fetch_balance(escrow) == POOL + BUDGET + 30 + BOND
    assert await there.fetch_balance(contributor.address) == CONTRIBUTOR_HOLDS - BOND
    assert await there.fetch_allowance(contributor) == 0

    assert index == SubmissionIndex(1)
    await reveal(contributor, ticket, index)
    await there.market.certify(IMPROVED)
    await mine(there.market.rpc, DISPUTE_BLOCKS)
    await contributor.market.release(project_id, SubmissionIndex(1))
    assert await withdraw(contributor, token=there.token) == BOND + REWARD

    assert await there.fetch_balance(contributor.address) == CONTRIBUTOR_HOLDS + REWARD
    assert await there.fetch_balance(owner.address) == OWNER_HOLDS - POOL - BUDGET - 30
    assert await there.fetch_balance(escrow) == POOL + BUDGET + 30 - REWARD
    everyone = [await there.fetch_balance(one) for one in (owner.address, contributor.address, escrow)]
    assert sum(everyone) == OWNER_HOLDS + CONTRIBUTOR_HOLDS


async def test_commit_replaces_an_insufficient_allowance(open_market: OpenMarket) -> None:
    there = await open_market(RESET_FIRST)
    project_id = await there.publish()
    await there.hold(there.contributor).approve(there.market.deployment.model_submission, Wei(BOND - 1))
    await commit(there.contributor, await create_ticket(there.contributor, project_id, CID))
    assert await there.fetch_balance(there.contributor.address) == CONTRIBUTOR_HOLDS - BOND
    assert await there.fetch_allowance(there.contributor) == 0


async def test_commit_sends_no_approval_if_the_allowance_is_sufficient(open_market: OpenMarket) -> None:
    there = await open_market(PLAIN)
    project_id = await there.publish()
    await there.hold(there.contributor).approve(there.market.deployment.model_submission, Wei(BOND + 5))
    before = await there.contributor.sender.fetch_next_nonce()
    await commit(there.contributor, await create_ticket(there.contributor, project_id, CID))
    assert await there.contributor.sender.fetch_next_nonce() == before + 1
    assert await there.fetch_allowance(there.contributor) == 5


async def test_repeated_commit_without_funds_returns_the_index_and_sends_nothing(
    open_market: OpenMarket,
) -> None:
    there = await open_market(PLAIN)
    project_id = await there.publish()
    ticket = await create_ticket(there.contributor, project_id, CID)
    index = await commit(there.contributor, ticket)
    await there.hold(there.contributor).transfer(there.owner.address, Wei(CONTRIBUTOR_HOLDS - BOND))
    before = await there.contributor.sender.fetch_next_nonce()
    assert await commit(there.contributor, ticket) == index
    assert await there.contributor.sender.fetch_next_nonce() == before


async def test_commit_reports_an_insufficient_balance_and_sends_nothing(open_market: OpenMarket) -> None:
    there = await open_market(PLAIN)
    project_id = await there.publish()
    await there.hold(there.contributor).transfer(there.owner.address, Wei(CONTRIBUTOR_HOLDS - BOND + 1))
    before = await there.contributor.sender.fetch_next_nonce()
    with pytest.raises(Invalid) as caught:
        await commit(there.contributor, await create_ticket(there.contributor, project_id, CID))
    assert caught.value.reason is Reason.LOW_BALANCE
    assert (caught.value.details["balance"], caught.value.details["needed"]) == (BOND - 1, BOND)
    assert await there.contributor.sender.fetch_next_nonce() == before


async def test_publish_reports_a_disallowed_token_and_sends_nothing(open_market: OpenMarket) -> None:
    there = await open_market(PLAIN)
    other = await deploy_token(there.market.rpc, there.market.owner)
    there.token = other.address
    before = await there.owner.sender.fetch_next_nonce()
    with pytest.raises(Invalid) as caught:
        await publish_project(there.owner, load_artefacts(), there.terms)
    assert caught.value.details["error"] == "TokenNotAllowed"
    assert await there.owner.sender.fetch_next_nonce() == before
    assert await there.fetch_balance(there.owner.address) == SUPPLY


async def test_payment_gives_up_on_a_token_that_grants_no_allowance(market: TestMarket) -> None:
    rpc, client, token = market.rpc, open_account(market, ACCOUNTS[OWNER]), Address(b"\x70" * 20)
    await rpc.call("anvil_setCode", "0x" + token.hex(), ANSWERS_ONE)
    assert await prepare_payment(client, token, Wei(1)) == 0
    await rpc.call("anvil_setCode", "0x" + token.hex(), ALLOWS_NOTHING)
    with pytest.raises(Invalid) as caught:
        await prepare_payment(client, token, Wei(2), read_attempts=2, pause_s=0.0)
    assert caught.value.reason is Reason.NOT_APPROVED
