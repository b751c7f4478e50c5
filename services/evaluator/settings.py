"""The evaluator service's settings, from the environment."""

from dataclasses import dataclass
from pathlib import Path

from zarathustra.formats.pinned_base import list_setting_problems
from zarathustra.runtime.network_file import DEFAULT_MAX_TFLOP
from zarathustra.runtime.settings import setting


@dataclass(frozen=True)
class Settings:
    """Settings of the evaluator service. Each field is read from the upper-case variable of the same name."""

    http_listen: str = setting("address of `/evaluate`, `/livez`, `/readyz` and `/metrics`", default="127.0.0.1:9500")
    evaluator_socket: Path | None = setting("also accept requests on this Unix socket, mode 0660", default=None)
    score_seconds: float = setting("time limit per model, summed over the workers that score it", default=900.0)
    workers: int = setting("number of worker processes, each using one core and up to 2 GiB", default=1)
    peers: tuple[str, ...] = setting(
        "`host:port` of the replicas that share evaluations, comma-separated; a name stands for all its addresses",
        default=(),
    )
    cuda: bool = setting("also evaluate `cuda` projects on this machine's GPU; weakens the sandbox", default=False)
    large: bool = setting(
        "also evaluate `float32-large` and `exact-large` projects: four times as long, up to 3 GiB per worker",
        default=False,
    )
    bases: tuple[str, ...] = setting(
        "base models of language-model projects, as the network file lists them, comma-separated", default=()
    )
    bases_folder: Path | None = setting(
        "where `zarathustra base add` has prepared them; only read; by default, the user's cache", default=None
    )
    max_tflop: int = setting(
        "most work to score one adapter on a base; at least `max_tflop` of the network file", default=DEFAULT_MAX_TFLOP
    )
    allow_no_landlock: bool = setting(
        "on a kernel without Landlock, use seccomp alone; for development only, so Compose and Helm do not offer it",
        default=False,
    )
    max_waiting: int = setting("requests per priority that may wait, in addition to `WORKERS`", default=4)
    log_level: str = setting("minimum log level", default="INFO")

    def list_contradictions(self) -> list[str]:
        """Return an error message for each base without a commit. Called by `load_settings`."""
        return list_setting_problems("BASES", self.bases)
