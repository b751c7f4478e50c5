"""Tests for finding a project's upload service, and checking before payment that an upload can finish in time."""

import pytest

from tests.kit.chain.contract_node import ContractNode
from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.projects import PROJECT, store_project
from zarathustra.chain.market import MarketReader
from zarathustra.chain.reader import ChainTaskReader
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Cid
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.uploads import (
    BLOCK_SECONDS,
    BYTES_PER_SECOND,
    find_project_upload_service,
    validate_upload,
)


class AwayStore:
    """Fake store whose fetches always time out."""

    async def fetch(self, _cid: Cid, *, max_bytes: int) -> bytes:
        raise Retry(Reason.UNAVAILABLE, "fetch took too long", max_bytes=max_bytes)


async def test_unavailable_metadata_is_not_mistaken_for_a_missing_upload_service() -> None:
    node = ContractNode()
    store_project(node)
    market, tasks = MarketReader(node.rpc, DEPLOYMENT), ChainTaskReader(node.rpc, DEPLOYMENT)
    reader = Reader(Network((), "", DEPLOYMENT), node.rpc, market, tasks, AwayStore())  # type: ignore[arg-type]
    with pytest.raises(Retry, match=r"^unavailable:"):
        await find_project_upload_service(reader, PROJECT)


def test_upload_that_may_miss_the_reveal_deadline_is_rejected() -> None:
    fitting = int(50 * BLOCK_SECONDS) * BYTES_PER_SECOND
    validate_upload(fitting, 50)
    with pytest.raises(Invalid) as caught:
        validate_upload(fitting + 1, 50)
    assert "use an IPFS node" in caught.value.message
