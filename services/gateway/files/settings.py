"""The gateway's settings for its store, its storage budgets and its traffic."""

from collections.abc import Mapping
from dataclasses import dataclass

from zarathustra.core.retention import Tier
from zarathustra.runtime.denylist import DenylistSettings
from zarathustra.runtime.settings import setting


@dataclass(frozen=True, kw_only=True)
class FileSettings(DenylistSettings):
    """Settings for files. The default budgets add up to 26 GiB, which leaves room in a store of 32 GiB."""

    ipfs_api_url: str = setting("the operator's own IPFS node or content store, `http://host:port`")
    ipfs_gateway_urls: tuple[str, ...] = setting("trustless IPFS gateways to use as fallbacks", default=())
    active_bytes: int = setting("storage for unfinished projects; an eighth is for unpaid uploads", default=16 << 30)
    archive_bytes: int = setting("storage for finished projects, winners first", default=10 << 30)
    download_bytes: int = setting("maximum served bytes of finished projects per IP address and hour", default=8 << 30)
    traffic_bytes: int = setting("maximum served bytes of finished projects per hour", default=16 << 30)

    @property
    def budgets(self) -> Mapping[Tier, int]:
        """The storage for paid projects."""
        return {Tier.ACTIVE: self.active_bytes - self.unpaid_budget, Tier.ARCHIVE: self.archive_bytes}

    @property
    def unpaid_budget(self) -> int:
        return self.active_bytes // 8
