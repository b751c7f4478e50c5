"""The performer's settings, read from environment variables."""

import re
from dataclasses import dataclass
from pathlib import Path

from zarathustra.formats.architecture import EXACT, FLOAT32
from zarathustra.operator.service import TaskServiceSettings
from zarathustra.operator.wiring import GasSettings
from zarathustra.runtime.settings import Secret, setting

_FORMAT = re.compile(f"{EXACT}|{FLOAT32}|[a-z]+/[0-9]+")  # also newer formats, to survive a rollback


@dataclass(frozen=True, kw_only=True)
class Settings(GasSettings, TaskServiceSettings):
    # The keeper needs its own key, because the aggregator manages the nonces of the operator's signing key.
    keeper_key_file: Path | None = setting(
        "web3 v3 keystore of a separate, funded account for the keeper; if unset, no keeper runs", default=None
    )
    keeper_key_password: Secret | None = setting("password of the keeper's keystore", default=None)
    min_fee: int = setting(
        "minimum evaluation fee in wei that the performer accepts from projects that pay in ETH", default=0
    )
    min_token_fees: tuple[str, ...] = setting(
        "minimum fees for ERC-20 tokens, as `0x…=amount` in the smallest unit; unlisted tokens have no minimum",
        default=(),
    )
    formats: tuple[str, ...] = setting(
        "formats to propose scores for: those in the network file, or all if this is empty; the formats up to "
        "`evaluator/11` and `architecture/5` are always on",
        default=(),
    )
    sweep_seconds: float = setting("interval at which the RPC node is polled for open tasks", default=30.0)
    keeper_sweep_blocks: int = setting("blocks between the keeper's sweeps of all projects and tasks", default=20)
    http_listen: str = setting("address of `/livez`, `/readyz` and `/metrics`", default="127.0.0.1:9101")
    node_api_listen: str = setting("address of EigenLayer's AVS Node API", default="127.0.0.1:9111")

    @property
    def watches_events(self) -> bool:
        return True

    def list_contradictions(self) -> list[str]:
        """Return an error message for each invalid combination of settings. Called by `load_settings`."""
        has_half = self.keeper_key_file is not None and self.keeper_key_password is None
        problems = ["KEEPER_KEY_FILE needs KEEPER_KEY_PASSWORD"] if has_half else []
        wrong = [name for name in self.formats if not _FORMAT.fullmatch(name)]
        return problems + [f"FORMATS has {name!r}, not a format such as evaluator/12" for name in wrong]
