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
    competition_bytes: int | None = setting("deprecated: replaces a half of `ACTIVE_BYTES`", default=None)
    open_bytes: int | None = setting("deprecated: replaces a quarter of `ACTIVE_BYTES`", default=None)
    task_bytes: int | None = setting("deprecated: replaces an eighth of `ACTIVE_BYTES`", default=None)
    unpaid_bytes: int | None = setting(
        "deprecated: storage for uploads that no project has paid for yet; by default, `ACTIVE_BYTES` / 8", default=None
    )

    @property
    def budgets(self) -> Mapping[Tier, int]:
        """The storage for paid projects."""
        parts = ((self.competition_bytes, 2), (self.open_bytes, 4), (self.task_bytes, 8))
        active = sum(self.active_bytes // divisor if part is None else part for part, divisor in parts)
        return {Tier.ACTIVE: active, Tier.ARCHIVE: self.archive_bytes}

    @property
    def unpaid_budget(self) -> int:
        return self.active_bytes // 8 if self.unpaid_bytes is None else self.unpaid_bytes
