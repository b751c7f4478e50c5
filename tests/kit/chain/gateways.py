"""An in-memory Gateways contract."""

from collections.abc import Mapping, Sequence

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.types import OperatorId


class FakeGateways:
    """A fake `GatewayUrls`. Tests publish a URL by changing `urls`."""

    def __init__(self, urls: Mapping[OperatorId, str] | None = None) -> None:
        self.urls = dict(urls or {})
        self.is_reachable = True  # if False, reads raise Retry(RPC_UNREACHABLE)

    async def fetch_urls(self, operators: Sequence[OperatorId]) -> dict[OperatorId, str]:
        if not self.is_reachable:
            raise Retry(Reason.RPC_UNREACHABLE, "the fake node is down")
        return {operator: url for operator in operators if (url := self.urls.get(operator))}
