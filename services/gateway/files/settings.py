"""The gateway's settings for its store, its storage budgets and its traffic."""

from collections.abc import Mapping
from dataclasses import dataclass

from zarathustra.core.retention import Tier
from zarathustra.runtime.settings import setting


@dataclass(frozen=True, kw_only=True)
class FileSettings:
    """Settings for files. The default budgets add up to 26 GiB, which leaves room in a store of 32 GiB."""

    ipfs_api_url: str = setting("the operator's own IPFS node or content store, `http://host:port`")
    ipfs_gateway_urls: tuple[str, ...] = setting("trustless IPFS gateways to use as fallbacks", default=())
    competition_bytes: int = setting("storage for unfinished competitions, which are never evicted", default=8 << 30)
    open_bytes: int = setting("storage for other open projects", default=4 << 30)
    archive_bytes: int = setting("storage for the champions of finished projects", default=10 << 30)
    task_bytes: int = setting("storage for submitted models and other files of open tasks", default=2 << 30)
    unpaid_bytes: int = setting("storage for projects that are uploaded, but not paid yet", default=2 << 30)
    download_bytes: int = setting("maximum served bytes per IP address and hour", default=8 << 30)
    traffic_bytes: int = setting("maximum served bytes per hour, without the files of open tasks", default=16 << 30)

    @property
    def budgets(self) -> Mapping[Tier, int]:
        return {
            Tier.COMPETITION: self.competition_bytes,
            Tier.TASK: self.task_bytes,
            Tier.OPEN: self.open_bytes,
            Tier.ARCHIVE: self.archive_bytes,
        }
