"""What a workload declares: its inputs, and each step as a command, in Python and in the user's own library."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

IMPORTS: Final = "imports"


@dataclass(frozen=True)
class Step:
    """One step, as the arguments of `zarathustra` and as Python statements."""

    name: str
    command: str
    python: str


@dataclass(frozen=True)
class Workload:
    """A kind of project.

    Attributes:
        write_inputs: Writes the users' files to a folder, for a scale and a seed, and describes their size.
        imports: What the user imports with or without Zarathustra.
        create: The step that makes the folder `project`.
        use_model: The contributor's steps after `pull`, for a project's id. In Python, `project` is its handle.
        peers: The statements that do the nearest job in the user's own library, by the step's name.
        downloads: The files to download from the website.
        wallet_entry: The model file to submit on the website with a wallet, if the project needs a bond.
    """

    write_inputs: Callable[[Path, int, int], str]
    imports: str
    create: Step
    use_model: Callable[[int], Sequence[Step]]
    peers: Mapping[str, str]
    downloads: Sequence[str]
    wallet_entry: str | None = None

    @property
    def owner_steps(self) -> list[Step]:
        return [
            self.create,
            Step("check", "project check project", "zarathustra.check_project('project')"),
            Step(
                "publish", "project publish project --yes", "zarathustra.Zarathustra.from_profile().publish('project')"
            ),
        ]

    def list_contributor_steps(self, project_id: int) -> list[Step]:
        python = f"project = zarathustra.Zarathustra.from_profile().project({project_id}); project.pull_to('entry')"
        return [Step("pull", f"project pull {project_id} entry", python), *self.use_model(project_id)]
