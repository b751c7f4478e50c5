"""A competition for portal tests, with real contracts and files. The test chooses the evaluation results."""

from dataclasses import replace
from typing import Any, Final

from tests.kit.chain.holdout import BareCompetition
from tests.kit.chain.market import ETHER, TestMarket, Verdict, make_params
from tests.kit.scoring.artefacts import SQUARE
from tests.kit.scoring.holdout import TEST_SET, holdout_evaluator
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.holdout import require_holdout
from zarathustra.core.keccak import keccak
from zarathustra.core.project import RewardRule
from zarathustra.core.types import Wei
from zarathustra.formats.metadata import link_preprocessing
from zarathustra.formats.preprocessing import NumberColumn, TablePreprocessing, Target, encode_preprocessing
from zarathustra.store.cid import parse_cid
from zarathustra.store.unixfs import compute_cid

DAY: Final = 86_400
DIGEST: Final = parse_cid(compute_cid(TEST_SET)).digest
RATE: Final = Wei(ETHER // 1_000_000)  # a proven gain of 1 would earn 1 ETH
# The baseline's scores. On the training rows, it beats every entrant.
ON_TRAINING_ROWS, ON_TEST_SET = -300_000, -700_000
MODEL: Final = "bafkmodel"  # commitments also bind the author, so all entrants can use it


class PublishedCompetition(BareCompetition):
    """A competition whose files are in the market's store, so that a portal can describe it."""

    @classmethod
    async def create(cls, market: TestMarket, **changes: Any) -> "PublishedCompetition":
        """Publish the project and score its baseline. The competition is not open yet."""
        column = NumberColumn("x", median=0, mean=0, scale=1, limit=10)
        preprocessing = encode_preprocessing(TablePreprocessing((column,), Target("y", scale=2_000)))
        metadata = b'{"format": "metadata/1", "title": "Noisy squares", "tags": ["regression"]}'
        linked = link_preprocessing(metadata, await market.artefacts.add(preprocessing))
        files: dict[str, Any] = {
            "metadata_cid": await market.artefacts.add(linked),
            "architecture_cid": await market.artefacts.add(SQUARE),
            "evaluator_cid": await market.artefacts.add(holdout_evaluator()),
        }
        await market.artefacts.add(TEST_SET)
        params = replace(make_params(), reward_rule=RewardRule.LINEAR, reward_rate=RATE, **files, **changes)
        project_id = await market.owner_market.create_project(params, gate=market.deployment.holdout)
        await market.certify(Verdict(champion_score=ON_TRAINING_ROWS, challenger_score=ON_TRAINING_ROWS))
        return cls(market, project_id, DIGEST)

    async def open(self, deadline: int = 0) -> None:
        """Open registration; by default for a day."""
        deadline = deadline or (await fetch_head(self.market.rpc)).timestamp_s + DAY
        await self._as(self.market.owner).open(self.project_id, keccak(DIGEST), deadline)

    async def certify(self, bound: int) -> None:
        """Certify the open task with this lower confidence bound on the gain."""
        score = ON_TEST_SET + bound + 20_000
        await self.market.certify(Verdict(champion_score=ON_TEST_SET, challenger_score=score, gain_lower_bound=bound))

    async def send(self, function: str, *arguments: object) -> None:
        """Call one of the permissionless Holdout functions: `skip`, `settle` or `refund`."""
        holdout = require_holdout(self.market.deployment, self.project_id)
        await SendingContract(self.market.owner, holdout).send(function, self.project_id, *arguments)
