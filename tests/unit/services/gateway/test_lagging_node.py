"""An upload right after its commit can reach two of a provider's nodes, of which only one has that block."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from services.gateway.competitions import Competitions
from tests.kit.chain.contract_node import ContractNode
from tests.kit.chain.deployment import DEPLOYMENT
from zarathustra.chain.holdout import HoldoutReader
from zarathustra.chain.market import MarketReader
from zarathustra.core.competition import Phase
from zarathustra.core.errors import Invalid, Missing
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.store.memory import MemoryStore
from zarathustra.store.unixfs import compute_cid


async def test_upload_is_refused_with_the_reason_that_clients_retry(monkeypatch: pytest.MonkeyPatch) -> None:
    queue, unknown = SimpleNamespace(head=1, submission_count=2), Missing(Reason.REVERTED, "there is no submission 1")
    monkeypatch.setattr(HoldoutReader, "fetch_phase", AsyncMock(return_value=Phase.NONE))
    monkeypatch.setattr(MarketReader, "fetch_stored_project", AsyncMock(return_value=queue))
    monkeypatch.setattr(MarketReader, "fetch_stored_submission", AsyncMock(side_effect=unknown))
    competitions = Competitions(ContractNode().rpc, DEPLOYMENT, MemoryStore())
    with pytest.raises(Invalid, match="wrong_phase"):
        await competitions.find_due_model(ProjectId(1), {"cid": compute_cid(b"model"), "salt": "00" * 32})
