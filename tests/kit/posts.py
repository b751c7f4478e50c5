"""Builds the versions of a project's metadata that post announcements."""

import json

from zarathustra.core.events import MetadataChanged
from zarathustra.store.memory import MemoryStore

MARKUP = "<img src=x onerror=alert(1)> **New** rows, @everyone: https://data.example"


async def build_update(store: MemoryStore, announcement: str, **fields: object) -> MetadataChanged:
    """Store a version of project 1's metadata with this latest announcement, and return its event."""
    links = {"announcement": f"ipfs://{await store.add(announcement.encode())}", "forum": "https://forum.example/t/1"}
    document = {"format": "metadata/1", "title": "Churn", "links": links, **fields}
    return MetadataChanged(1, await store.add(json.dumps(document).encode()))
