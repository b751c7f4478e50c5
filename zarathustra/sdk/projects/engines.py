"""Detects a published project in which a language model can see the tokens that it predicts."""

import asyncio

from zarathustra.core.errors import ZarathustraError
from zarathustra.core.types import ProjectId
from zarathustra.formats.causality import describe_lookahead
from zarathustra.formats.spec import ProjectSpec
from zarathustra.legacy.exact_engine.rounding import describe_leak
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.download import fetch_spec
from zarathustra.sdk.projects.listing import METADATA_SECONDS


async def fetch_engine_warning(reader: Reader, project_id: ProjectId) -> str:
    """Return a warning if the project's scoring engine or architecture can let a worse model win.

    The result is empty otherwise, or if the project's files are unavailable.
    """
    try:
        async with asyncio.timeout(METADATA_SECONDS):
            return describe_engine_warning(await fetch_spec(reader, project_id, "architecture", "evaluator"))
    except (ZarathustraError, TimeoutError):
        return ""


def describe_engine_warning(spec: ProjectSpec) -> str:
    """Return a warning if a model can see the tokens that it predicts, or else an empty string."""
    files = spec.get_file("architecture"), spec.get_file("evaluator")
    return describe_leak(*files) or describe_lookahead(*files)
