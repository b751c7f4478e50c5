"""Local records of the champions that a contributor has worked with, and of dry runs against them.

Nothing tells which champion a model was trained against. Records are therefore only ever added, and a model counts as
possibly outdated as soon as this machine has seen any champion but the current one.
"""

from dataclasses import dataclass
from hashlib import sha256

from zarathustra.core.outcomes import Outcome
from zarathustra.core.types import Cid, ProjectId, SubmissionIndex, Wei
from zarathustra.sdk.network.client import Reader
from zarathustra.system.config_folder import list_records, read_record, save_record
from zarathustra.telemetry.user_warnings import warn_user


@dataclass(frozen=True)
class ChampionRecord:
    """One champion of one project. Both are named by hexadecimal digests."""

    project: str
    champion: str

    def save(self) -> None:
        """Record that the contributor may have trained against this champion."""
        if not save_record(f"champions/{self.project}", self.champion):
            warn_user("Your configuration folder is not writable, so `submit` cannot notice a new champion.")

    def list_seen(self) -> set[str]:
        """Return all of the project's champions that this machine has recorded."""
        return list_records(f"champions/{self.project}")

    def save_dry_run(self, model: Cid, outcome: Outcome, reward: Wei | None = None) -> None:
        """Record a dry run against this champion. `model` is the plain model's CID.

        `reward` is the model's worth, without the pool's limit, so it stays true after a top-up.
        """
        self.save()
        save_record(f"dry-run-rewards/{self.project}", model, f"{self.champion} {'' if reward is None else reward}")
        save_record(f"dry-runs/{self.project}", model, f"{self.champion} {outcome.name}")

    def has_outdated_dry_run(self, model: Cid) -> bool:
        """Return whether a model's latest dry run was against another champion."""
        return bool(read_record(f"dry-runs/{self.project}", model)) and self.find_dry_run(model) is None

    def find_dry_run(self, model: Cid) -> Outcome | None:
        """Return the outcome of a model's latest dry run, if that was against this champion."""
        champion, _, outcome = (read_record(f"dry-runs/{self.project}", model) or "").partition(" ")
        return Outcome.__members__.get(outcome) if champion == self.champion else None

    def find_reward(self, model: Cid) -> Wei | None:
        """Return the reward of a model's latest dry run, if that was against this champion and gave scores."""
        champion, reward = self._read_reward(model)
        return reward if champion == self.champion else None

    def find_outdated_reward(self, model: Cid) -> Wei | None:
        """Return the reward of a model's latest dry run, if that was against another champion and gave scores."""
        champion, reward = self._read_reward(model)
        return None if champion == self.champion else reward

    def _read_reward(self, model: Cid) -> tuple[str, Wei | None]:
        champion, _, reward = (read_record(f"dry-run-rewards/{self.project}", model) or "").partition(" ")
        return champion, Wei(int(reward)) if reward.isdecimal() else None


async def fetch_champion_record(
    reader: Reader, project_id: ProjectId, index: SubmissionIndex | None = None
) -> ChampionRecord:
    """Identify a champion, by default the current one. Call this before a download, during which that may change."""
    project = await reader.market.fetch_stored_project(project_id)
    champion = await reader.market.fetch_stored_submission(
        project_id, project.champion_index if index is None else index
    )
    market = reader.deployment.get_market(project_id).address
    # A development network that is started again has the same addresses and ids.
    identity = (
        f"{reader.deployment.chain_id} {market.hex()} {project_id} {project.created_at} {project.terms_hash.hex()}"
    )
    return ChampionRecord(sha256(identity.encode()).hexdigest()[:32], champion.content.hex())
