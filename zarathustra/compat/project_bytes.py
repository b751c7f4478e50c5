"""Released functions that take a project's files as bytes. Their successors take a `ProjectSpec`."""

from zarathustra.formats.spec import ProjectSpec
from zarathustra.relaying.public_split import PublicSplit, build_public_split


def load_public_split(architecture: bytes, evaluator: bytes, labels: bytes, rows: int) -> PublicSplit:
    """Load a leaderboard's labels. Deprecated: use `build_public_split`."""
    return build_public_split(ProjectSpec(architecture=architecture, evaluator=evaluator), labels, rows)
