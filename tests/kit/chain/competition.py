"""A competition on the real contracts, with a real upload service.

The test acts as the operators and the keepers, and controls the chain's clock.
"""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from tests.kit.chain.accounts import TERMS as ORDINARY_TERMS
from tests.kit.chain.accounts import open_account
from tests.kit.chain.anvil import until_mined
from tests.kit.chain.market import ACCOUNTS, ETHER, OWNER, TestMarket, Verdict
from tests.kit.drop_box import serve_drop_box
from tests.kit.publishing import publish_project
from tests.kit.scoring.artefacts import SQUARE, square_parameters
from tests.kit.scoring.holdout import TEST_SET, TRAINING_FILE, holdout_evaluator
from tests.kit.simnet.projects import METADATA
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.holdout import require_holdout
from zarathustra.core.competition import Competition, Phase
from zarathustra.core.project import RewardRule
from zarathustra.core.promotion import Scores
from zarathustra.core.types import Micro, Wei
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES
from zarathustra.formats.versions import EVALUATOR_4, OPT_IN_FORMATS
from zarathustra.sdk.accounts.payments import prepare_payment
from zarathustra.sdk.competitions.entrant.entering import Entrant
from zarathustra.sdk.competitions.entrant.positions import Position
from zarathustra.sdk.competitions.entrant.registration import register
from zarathustra.sdk.competitions.host.hosting import release_test_set
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.network.client import Client, Reader
from zarathustra.sdk.projects.definition import Artefacts, Terms
from zarathustra.sdk.submissions.tickets import Ticket, TicketFolder
from zarathustra.signing.ecdsa import compute_address
from zarathustra.signing.keys import EcdsaSecretKey

BEST, GOOD, BASELINE, BAD = (square_parameters(noise=noise) for noise in (0.0, 0.4, 1.0, 2.0))
ARTEFACTS = Artefacts(SQUARE, BASELINE, holdout_evaluator(), METADATA, TRAINING_FILE)
TERMS = replace(
    ORDINARY_TERMS,
    pool=Wei(2 * ETHER),
    reward_rule=RewardRule.LINEAR,
    reward_rate=Wei(ETHER // 1_000_000),  # a gain of 1 earns 1 ETH
    rounds=32,
    tolerance=Micro(0),
)
PRIZE_ARTEFACTS = replace(ARTEFACTS, evaluator=holdout_evaluator(format=EVALUATOR_4, gain="plain"))
PRIZE_TERMS = replace(TERMS, guaranteed=Wei(TERMS.max_reward // 2), min_gain=Micro(1))
ENTRANTS = tuple(EcdsaSecretKey.from_int(0xE000 + number) for number in range(4))
REGISTRATION_SECONDS = 86_400


@dataclass(frozen=True)
class Contest:
    """Test driver for one competition. Entrants are numbered by their position in `keys`."""

    market: TestMarket
    upload_url: str
    folder: Path
    artefacts: Artefacts = ARTEFACTS
    test_set: bytes = TEST_SET
    project_id: int = 0
    keys: tuple[EcdsaSecretKey, ...] = ENTRANTS

    def open_client(self, key: EcdsaSecretKey) -> Client:
        client = open_account(self.market, key)
        network = replace(client.reader.network, formats=OPT_IN_FORMATS, upload_url=self.upload_url)
        return replace(client, reader=replace(client.reader, network=network))

    @property
    def owner(self) -> Client:
        return self.open_client(ACCOUNTS[OWNER])

    @property
    def reader(self) -> Reader:
        return self.owner.reader

    def entrant(self, number: int) -> Client:
        """Open an entrant's client. It has no IPFS node, so its model can only go through the upload service."""
        return replace(self.open_client(self.keys[number]), writer=None)

    def tickets(self, number: int) -> TicketFolder:
        return TicketFolder(self.folder / f"tickets of entrant {number}")

    async def fetch(self) -> Competition:
        return await self.reader.holdout.fetch_competition(self.project_id)

    async def wait_for(self, condition: Callable[[Competition], bool]) -> None:
        """Wait until a transaction from another task has brought the competition into this state."""

        async def holds() -> bool:
            return condition(await self.fetch())

        await until_mined(self.market.rpc, holds)

    async def add_deadline(self, terms: Terms) -> Terms:
        return replace(terms, deadline=(await fetch_head(self.market.rpc)).timestamp_s + REGISTRATION_SECONDS)

    async def publish(self, terms: Terms = TERMS) -> Contest:
        """Publish the competition and certify its baseline as valid."""
        terms = await self.add_deadline(terms)
        project_id = await publish_project(self.owner, self.artefacts, terms, test_set=self.test_set)
        await self.market.certify(Verdict())
        return replace(self, project_id=project_id)

    async def warp(self, seconds: int) -> None:
        """Mine a block with this Unix timestamp, unless the chain has already reached it."""
        if seconds > (await fetch_head(self.market.rpc)).timestamp_s:
            await self.market.rpc.call("evm_mine", seconds)

    async def register(self, number: int, model: bytes) -> Ticket:
        return await register(self.entrant(number), self.tickets(number), self.project_id, model)

    async def release(self, *, passes_check: bool = True) -> None:
        """Release the test set at the earliest time, and pass its check if it has one."""
        await self.warp((await self.fetch()).release_from)
        await release_test_set(self.owner, self.project_id, self.test_set)
        if passes_check and (await self.fetch()).phase is Phase.CHECKING:
            await self.end_check(Verdict())

    async def end_check(self, verdict: Verdict) -> None:
        """Post the operators' verdict on the test set, and settle it."""
        await self.market.certify(verdict)
        await self.keep("settle")

    async def resume(self, number: int) -> Position:
        """Perform an honest entrant's pending steps, as `submission resume --wait 0` does."""
        return await Entrant(self.entrant(number), self.tickets(number), self.project_id).resume(seconds=0)

    async def claim(self, number: int, ticket: Ticket, gain: int) -> int:
        """Claim the given gain for an entrant, whether or not it is true."""
        client, project = self.entrant(number), await self.reader.market.fetch_stored_project(self.project_id)
        holdout = require_holdout(self.market.deployment, self.project_id).address
        value = await prepare_payment(client, project.token, project.bond, to=holdout)
        return await client.holdout.claim(self.project_id, ticket.commitment, Micro(gain), value=value)

    async def end_claims(self) -> None:
        await self.warp((await self.fetch()).claims_until)

    async def verify(self) -> Scores:
        """Score the revealed model and post the operators' certificate."""
        competition = await self.fetch()
        assert competition.phase is Phase.VERIFICATION  # otherwise the index is the baseline's
        cid = await self.reader.market.fetch_parameters_cid(self.project_id, competition.index)
        model = await self.market.artefacts.fetch(cid, max_bytes=MAX_PARAMETERS_BYTES)
        [scores] = await score_test_set(self.artefacts, self.test_set, [model])
        numbers = scores.champion_score, scores.challenger_score, scores.gain_lower_bound
        await self.market.certify(Verdict(scores.code, *numbers))
        return scores

    async def keep(self, function: str, *arguments: object) -> None:
        """Send a keeper's transaction for this project: `settle`, `skip`, or `refund` with a claim number."""
        holdout = SendingContract(self.market.owner, require_holdout(self.market.deployment, self.project_id))
        await holdout.send(function, self.project_id, *arguments)

    async def skip(self) -> None:
        """Advance the clock to the end of the current claimant's turn, and skip the turn."""
        await self.warp((await self.fetch()).turn_until)
        await self.keep("skip")


@asynccontextmanager
async def prepare_contest(
    market: TestMarket, folder: Path, keys: tuple[EcdsaSecretKey, ...] = ENTRANTS
) -> AsyncIterator[Contest]:
    """Fund the entrants and start the upload service. Call `publish` on the result."""
    for key in keys:
        await market.rpc.call("anvil_setBalance", "0x" + compute_address(key).hex(), hex(10 * ETHER))
    async with serve_drop_box(market.rpc, market.deployment, market.artefacts, market.artefacts) as (url, _runtime):
        yield Contest(market, url, folder, keys=keys)
