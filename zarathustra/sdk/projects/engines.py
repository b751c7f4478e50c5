"""Detects a published project in which a language model can see the tokens that it predicts."""

import asyncio

from zarathustra.core.errors import ZarathustraError
from zarathustra.core.types import ProjectId
from zarathustra.formats.causality import describe_lookahead
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES, MAX_EVALUATOR_BYTES
from zarathustra.legacy.exact_engine.rounding import describe_leak
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.listing import METADATA_SECONDS


async def fetch_engine_warning(reader: Reader, project_id: ProjectId) -> str:
    """Return a warning if the project's scoring engine or architecture can let a worse model win.

    The result is empty otherwise, or if the project's files are unavailable.
    """
    fetch = reader.artefacts.fetch
    try:
        async with asyncio.timeout(METADATA_SECONDS):
            params = (await reader.market.fetch_project(project_id)).params
            architecture = await fetch(params.architecture_cid, max_bytes=MAX_ARCHITECTURE_BYTES)
            evaluator = await fetch(params.evaluator_cid, max_bytes=MAX_EVALUATOR_BYTES)
            return describe_leak(architecture, evaluator) or describe_lookahead(architecture, evaluator)
    except (ZarathustraError, TimeoutError):
        return ""
