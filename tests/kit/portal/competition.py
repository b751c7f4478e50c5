"""A competition for portal tests, with real contracts and files. The test chooses the evaluation results."""

import json
from dataclasses import replace
from typing import Any, Final

from tests.kit.chain.holdout import BareCompetition, make_prize_params
from tests.kit.chain.market import ETHER, TestMarket, Verdict, make_params
from tests.kit.scoring.artefacts import SQUARE
from tests.kit.scoring.holdout import TEST_SET, holdout_evaluator
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.contracts import SendingContract
from zarathustra.chain.holdout import require_holdout
from zarathustra.core.keccak import keccak
from zarathustra.core.project import RewardRule
from zarathustra.core.types import BlockNumber, Wei
from zarathustra.formats.metadata import link_preprocessing
from zarathustra.formats.preprocessing import NumberColumn, TablePreprocessing, Target, encode_preprocessing
from zarathustra.formats.versions import EVALUATOR_4
from zarathustra.store.cid import parse_cid
from zarathustra.store.unixfs import compute_cid

DAY: Final = 86_400
DIGEST: Final = parse_cid(compute_cid(TEST_SET)).digest
RATE: Final = Wei(ETHER // 1_000_000)  # a proven gain of 1 would earn 1 ETH
# The baseline's scores. On the training rows, it beats every entrant.
ON_TRAINING_ROWS, ON_TEST_SET = -300_000, -700_000
ESTIMATE: Final = -650_000  # the owner's, of the score on the test set
PLAIN_EVALUATOR: Final = holdout_evaluator(format=EVALUATOR_4, gain="plain")
MODEL: Final = "bafkmodel"  # commitments also bind the author, so all entrants can use it


class PublishedCompetition(BareCompetition):
    """A competition whose files are in the market's store, so that a portal can describe it."""

    @classmethod
    async def create(cls, market: TestMarket, *, has_prize: bool = False, **changes: Any) -> PublishedCompetition:
        """Publish the project and score its baseline. The competition is not open yet.

        With `has_prize`, it has the plain gain and the terms that a guarantee needs.
        """
        column = NumberColumn("x", median=0, mean=0, scale=1, limit=10)
        preprocessing = encode_preprocessing(TablePreprocessing((column,), Target("y", scale=2_000)))
        metadata: dict[str, object] = {"format": "metadata/1", "title": "Noisy squares", "tags": ["regression"]}
        metadata |= {"licence": "Apache-2.0", "baselineScore": ESTIMATE} if has_prize else {}
        linked = link_preprocessing(json.dumps(metadata).encode(), await market.artefacts.add(preprocessing))
        files: dict[str, Any] = {
            "metadata_cid": await market.artefacts.add(linked),
            "architecture_cid": await market.artefacts.add(SQUARE),
            "evaluator_cid": await market.artefacts.add(PLAIN_EVALUATOR if has_prize else holdout_evaluator()),
        }
        await market.artefacts.add(TEST_SET)
        proven = replace(
            make_params(), reward_rule=RewardRule.LINEAR, reward_rate=RATE, open_until=BlockNumber(3_000_000)
        )
        params = replace(make_prize_params() if has_prize else proven, **(files | changes))
        project_id = await market.owner_market.create_project(params, gate=market.deployment.holdout)
        await market.certify(Verdict(champion_score=ON_TRAINING_ROWS, challenger_score=ON_TRAINING_ROWS))
        return cls(market, project_id, DIGEST)

    async def open(self, *, guaranteed: Wei | None = None) -> None:
        """Open registration for a day. Without `guaranteed`, the competition has the rules of 0.3.0."""
        deadline, owner = (await fetch_head(self.market.rpc)).timestamp_s + DAY, self._as(self.market.owner)
        if guaranteed is None:
            await owner.open(self.project_id, keccak(DIGEST), deadline)
        else:
            params = (await self.market.reader.fetch_project(self.project_id)).params
            await owner.open_with_guarantee(self.project_id, keccak(DIGEST), deadline, guaranteed, params)

    async def certify(self, bound: int, *, margin: int = 20_000) -> None:
        """Certify the open task with this gain, after a margin for luck."""
        score = ON_TEST_SET + bound + margin
        await self.market.certify(Verdict(champion_score=ON_TEST_SET, challenger_score=score, gain_lower_bound=bound))

    async def send(self, function: str, *arguments: object) -> None:
        """Call one of the permissionless Holdout functions: `skip`, `settle`, `prolong` or `refund`."""
        holdout = require_holdout(self.market.deployment, self.project_id)
        await SendingContract(self.market.owner, holdout).send(function, self.project_id, *arguments)
