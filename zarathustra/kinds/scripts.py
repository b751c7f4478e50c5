"""Chooses a project's starter script, and writes it as a Python file and as a notebook."""

from zarathustra.core.types import ProjectId
from zarathustra.formats.spec import ProjectSpec
from zarathustra.kinds.registry import get_kind
from zarathustra.starter_kit.adapter_training import ADAPTER, build_adapter_script
from zarathustra.starter_kit.chat_training import build_chat_script
from zarathustra.starter_kit.module_training import build_module_script
from zarathustra.starter_kit.scripts import MODEL, NOTEBOOK, SCRIPT, Script, build_notebook, build_script
from zarathustra.starter_kit.training import choose_settings, list_steps


def build_training_files(project_id: ProjectId, spec: ProjectSpec) -> dict[str, bytes]:
    """Generate a project's training script and notebook, by file name; empty if the project is not supported.

    Raises Invalid if one of the project's files is malformed.
    """
    if (script := _choose_script(spec, "champion.safetensors")) is None:
        return {}
    tries, submits = ("would it win? This is free", "pays the bond and submits it")
    if spec.is_competition:
        tries, submits = "checks the file; this is free", "enters it; brief.md has the options"
    model = ADAPTER if spec.pinned_model else MODEL
    then = (
        f"zarathustra submission dry-run {project_id} {model}    # {tries}",
        f"zarathustra submission submit {project_id} {model}     # {submits}",
    )
    name = f"project {project_id}"
    return {SCRIPT: build_script(name, script, then), NOTEBOOK: build_notebook(name, script, then)}


def write_owner_script(architecture: bytes, evaluator: bytes, preprocessing: bytes = b"") -> bytes:
    """Generate the training script for an unpublished project, whose baseline is `initial.safetensors`."""
    spec = ProjectSpec(architecture=architecture, evaluator=evaluator, preprocessing=preprocessing)
    script = _choose_script(spec, "initial.safetensors")
    then: tuple[str, ...] = (
        f"mv {MODEL} initial.safetensors    # if it is better: submissions then have to beat it",
        "zarathustra project check .",
    )
    if spec.pinned_model:
        then = ("# create the project again with the trained peft model, which submissions then have to beat",)
    return b"" if script is None else build_script("this project", script, then)


def _choose_script(spec: ProjectSpec, champion: str) -> Script | None:
    if spec.has_open_architecture:
        return choose_open_script(spec)
    if spec.pinned_model:
        return build_chat_script(spec.pinned_model.base) if spec.is_competition else build_adapter_script()
    if spec.has_own_module and spec.is_competition:
        return build_module_script(spec)
    return Script(list_steps(spec, champion), choose_settings(spec))


def choose_open_script(spec: ProjectSpec) -> Script | None:
    """Ask the kind of data for a script. There is none without a JSON evaluator, one input and one flat output."""
    architecture = spec.open_architecture
    shape, *more_outputs = architecture.output_shapes
    if spec.has_python_evaluator or len(architecture.inputs) > 1 or more_outputs or len(shape) > 1:
        return None
    evaluator = spec.evaluator  # its error comes before that of the preprocessing
    return get_kind(spec.preprocessing).build_script(architecture, evaluator)
