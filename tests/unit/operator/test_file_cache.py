"""Tests for the size-limited LRU cache of base models and data sets."""

from tests.kit.scoring.fake_models import ArtefactStore
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.operator.file_cache import FileCache
from zarathustra.store.memory import MemoryStore


async def test_cached_file_is_not_fetched_again() -> None:
    store = MemoryStore()
    artefacts = ArtefactStore(store)
    small, other = await store.add(b"small"), await store.add(b"other")
    named_files = FileCache(artefacts)
    assert [await named_files.fetch(cid) for cid in (small, other, small)] == [b"small", b"other", b"small"]
    assert artefacts.fetched == [small, other]


async def test_full_cache_evicts_the_least_recently_used_file() -> None:
    store = MemoryStore()
    artefacts = ArtefactStore(store)
    small, other = await store.add(b"small"), await store.add(b"other")
    largest = await store.add(bytes(MAX_DATA_BYTES - len(b"small")))
    named_files = FileCache(artefacts)
    for cid in (small, other, small, largest, small, other):
        await named_files.fetch(cid)
    assert artefacts.fetched == [small, other, largest, other]


async def test_file_that_cannot_fit_evicts_nothing() -> None:
    store = MemoryStore()
    small, base = await store.add(b"small"), await store.add(bytes(MAX_DATA_BYTES + 1))
    named_files = FileCache(store)
    for cid in (small, base):
        await named_files.fetch(cid, max_bytes=2 * MAX_DATA_BYTES)
    assert [named_files.get_size(cid) for cid in (small, base)] == [len(b"small"), 0]
