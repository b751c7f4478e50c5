"""The source code of a project's model and evaluator, which its page shows as plain text and never runs."""

import re

import msgspec
from sqlalchemy import select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.tables import EVALUATOR_SOURCE, MODULE_SOURCE, files
from services.portal.schemas import Project
from zarathustra.formats.metadata import LINKED_FILES, MAX_BYTES, MODEL_SOURCE, is_control, parse_metadata
from zarathustra.formats.spec import ProjectSpec
from zarathustra.runtime.denylist import DenylistFile
from zarathustra.store.port import ArtefactReader


def find_evaluator_source(raw: bytes) -> str:
    """Return the text of a Python evaluator; empty for a declarative one."""
    return _decode(raw) if ProjectSpec(evaluator=raw).has_python_evaluator else ""


async def fetch_module_source(artefacts: ArtefactReader, metadata_cid: str) -> str:
    """Return the text of the `model.py` that a metadata file links to; empty if there is none."""
    cid = parse_metadata(await artefacts.fetch(metadata_cid, max_bytes=MAX_BYTES)).linked_files.get(MODEL_SOURCE)
    return _decode(await artefacts.fetch(cid, max_bytes=LINKED_FILES[MODEL_SOURCE])) if cid else ""


async def read_sources(connection: AsyncConnection, project: Project, denylist: DenylistFile) -> dict[str, str]:
    """Return the sources that the portal has fetched, by file name."""
    sources = {}
    # The module's source is cached under the metadata's CID, so taking it down does not delete it.
    if (cid := project.linked_files.get(MODEL_SOURCE)) and not denylist.read().has_file(cid):
        sources[MODEL_SOURCE] = await _read(connection, MODULE_SOURCE, project.published_metadata_cid)
    sources["evaluator.py"] = await _read(connection, EVALUATOR_SOURCE, project.terms.evaluator_cid)
    return {name: text for name, text in sources.items() if text}


async def _read(connection: AsyncConnection, kind: str, cid: str) -> str:
    document = await connection.scalar(select(files.c.document).where(files.c.kind == kind, files.c.cid == cid))
    return msgspec.json.decode(document or b"null", type=str | None) or ""


def _decode(raw: bytes) -> str:
    """Decode source code, and escape the control characters that could make it look like other code."""
    text = re.sub(r"\r\n?", "\n", raw.decode("utf-8-sig", "replace"))
    return "".join(ascii(one)[1:-1] if one not in "\n\t" and is_control(one) else one for one in text)
