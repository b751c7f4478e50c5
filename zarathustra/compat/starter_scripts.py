"""The starter kit's functions of releases up to 0.3.0, which `ProjectSpec` and the kinds of data have replaced."""

from collections.abc import Sequence

from zarathustra.core.types import ProjectId
from zarathustra.formats.open_architecture import OpenArchitecture
from zarathustra.formats.preprocessing import Supervised
from zarathustra.formats.spec import ProjectSpec
from zarathustra.kinds.registry import get_kind
from zarathustra.kinds.scripts import build_training_files, choose_open_script
from zarathustra.starter_kit.scripts import Script, Step
from zarathustra.starter_kit.training import choose_settings, list_steps


def write_training(
    project_id: ProjectId, architecture: bytes, evaluator: bytes, preprocessing: bytes = b""
) -> dict[str, bytes]:
    spec = ProjectSpec(architecture=architecture, evaluator=evaluator, preprocessing=preprocessing)
    return build_training_files(project_id, spec)


def build_open_script(architecture: OpenArchitecture, evaluator: bytes, preprocessing: bytes) -> Script | None:
    spec = ProjectSpec(evaluator=evaluator, preprocessing=preprocessing)
    spec.has_open_architecture, spec.open_architecture = True, architecture
    return choose_open_script(spec)


def build_steps(architecture: bytes, evaluator: bytes, *, champion: str = "champion.safetensors") -> Sequence[Step]:
    return list_steps(ProjectSpec(architecture=architecture, evaluator=evaluator), champion)


def write_settings(architecture: bytes, evaluator: bytes = b"") -> str:
    return choose_settings(ProjectSpec(architecture=architecture, evaluator=evaluator))


def describe_problem(preprocessing: Supervised) -> str:
    return get_kind(preprocessing).describe_problem()
