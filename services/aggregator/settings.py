"""The aggregator's settings, from the environment."""

from dataclasses import dataclass
from pathlib import Path

from zarathustra.core.aggregation.rules import Rules
from zarathustra.operator.wiring import GasSettings, OperatorSettings
from zarathustra.runtime.settings import setting


@dataclass(frozen=True, kw_only=True)
class Settings(GasSettings, OperatorSettings):
    data_dir: Path = setting("folder for the local state table; if lost, it is recovered from the changelog topic")
    takeover_blocks: int = setting("blocks to wait before posting a certificate out of turn", default=10)
    collect_blocks: int = setting(
        "blocks to wait for more votes after reaching the quorum", default=Rules.collect_blocks
    )
    reissue_blocks: int = setting(
        "blocks after which a certificate is reissued if its task is still open", default=Rules.reissue_blocks
    )
    forget_blocks: int = setting("blocks for which the state of a final task is kept", default=Rules.forget_blocks)
    http_listen: str = setting("address of `/livez`, `/readyz` and `/metrics`", default="127.0.0.1:9103")
    node_api_listen: str = setting("address of EigenLayer's AVS Node API", default="127.0.0.1:9113")

    @property
    def rules(self) -> Rules:
        return Rules(
            collect_blocks=self.collect_blocks,
            reissue_blocks=self.reissue_blocks,
            forget_blocks=self.forget_blocks,
        )
