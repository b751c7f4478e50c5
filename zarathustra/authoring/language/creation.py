"""Chooses how a language model becomes a project: on a pinned base, or traced."""

from os import PathLike
from pathlib import Path
from typing import Any

from zarathustra.authoring.continuous.drafts import ContinuousDraft, ContinuousOptions
from zarathustra.authoring.language.pinned import create_pinned_project
from zarathustra.authoring.language.traced import create_traced_project
from zarathustra.authoring.language.trial_run import TextTask
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.sdk.network.client import OpenReader, open_reader
from zarathustra.sdk.network.config import Network

__all__ = ["TextTask", "create_language_project"]


async def create_language_project(
    folder: Path,
    module: Any,
    task: TextTask,
    options: ContinuousOptions,
    network: Network | None,
    connect: OpenReader = open_reader,
) -> ContinuousDraft:
    """Write the project. A model with its tokenizer is traced, and a name or a peft model alone is pinned."""
    if isinstance(module, str | PathLike):
        return await create_pinned_project(folder, str(module), task, options, network, connect)
    if task.tokenizer is not None:
        return await create_traced_project(folder, module, task, options, network, connect)
    if not hasattr(module, "get_base_model"):
        why = "`max_new_tokens` and `rank` need a model's name or a peft model. Any other model needs its `tokenizer`"
        raise Invalid(Reason.BAD_ARGUMENT, why)
    return await create_pinned_project(folder, module, task, options, network, connect)
