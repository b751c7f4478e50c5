"""The table `classes`. Its times are the chain's, so a wrong clock on this machine deletes nothing."""

from services.relayer.database import Queries
from zarathustra.core.types import ProjectId


class ClassTable(Queries):
    """The competitions by invitation that have no prize: who grades them, and how long their entries are kept."""

    def add(self, project_id: ProjectId) -> None:
        self._database.write("INSERT OR IGNORE INTO classes (project) VALUES (?)", project_id)

    def get_host_grades(self, project_id: ProjectId) -> bool | None:
        """Return a class's published rule `hostGrades`, or None if the relayer has not read it."""
        value = self._database.read_value("SELECT host_grades FROM classes WHERE project = ?", project_id)
        return None if value is None else bool(value)

    def save_rule(self, project_id: ProjectId, *, host_grades: bool) -> None:
        self.add(project_id)
        self._database.write("UPDATE classes SET host_grades = ? WHERE project = ?", host_grades, project_id)

    def get_release_time(self, project_id: ProjectId) -> int:
        """Return when the relayer plans to release the test set, or 0 until it has seen the deadline pass."""
        return self._database.read_value("SELECT release_at FROM classes WHERE project = ?", project_id) or 0

    def set_release_time(self, project_id: ProjectId, time: int) -> None:
        self._database.write("UPDATE classes SET release_at = ? WHERE project = ?", time, project_id)

    def set_expiry(self, project_id: ProjectId, time: int | None) -> None:
        """Record until when a finished class's entries are kept. None means that they are deleted."""
        self.add(project_id)
        self._database.write("UPDATE classes SET kept_until = ? WHERE project = ?", time, project_id)

    def list_expiries(self) -> dict[ProjectId, int]:
        return self._database.read_pairs("SELECT project, kept_until FROM classes WHERE kept_until IS NOT NULL")

    def list_keeping_entries(self) -> list[ProjectId]:
        """Return the classes whose entries are kept beyond their scoring, or beyond their end."""
        query = "SELECT project FROM classes WHERE kept_until IS NOT NULL OR (host_grades AND project IN running)"
        return self._database.read_column(query)
