"""What the evaluator's environment says."""

from dataclasses import dataclass
from pathlib import Path

from zarathustra.runtime.settings import setting


@dataclass(frozen=True)
class Settings:
    """Each field is the variable of the same name in capitals."""

    http_listen: str = setting("address of `/evaluate`, `/livez`, `/readyz` and `/metrics`", default="127.0.0.1:9500")
    evaluator_socket: Path | None = setting("also take evaluations on this Unix socket, mode 0660", default=None)
    score_seconds: float = setting("time limit of one model, summed over the workers that score it", default=900.0)
    workers: int = setting("how many workers share the rounds, each on a core with up to 2 GiB", default=1)
    peers: tuple[str, ...] = setting(
        "`host:port` of the replicas that share evaluations, comma-separated; a name stands for all its addresses",
        default=(),
    )
    cuda: bool = setting(
        "also compute projects of the engine `cuda`, on this machine's GPU; weakens the jail", default=False
    )
    large: bool = setting(
        "also compute projects of `float32-large` and `exact-large`: four times as long, up to 3 GiB a worker",
        default=False,
    )
    max_waiting: int = setting("how many requests of each priority are admitted beyond `WORKERS`", default=4)
    log_level: str = setting("lowest level that is logged", default="INFO")
