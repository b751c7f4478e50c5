"""Works out a project's files from its history and from the CIDs inside its files, using only the local store."""

import asyncio
from collections import deque
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import islice
from typing import Final

from services.gateway.files.inventory import MIN_FILE_BYTES, Inventory
from zarathustra.core.bounded_dict import BoundedDict
from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_ARTEFACT_BYTES, MAX_DATA_BYTES
from zarathustra.core.project_history import BASELINE, History, Model
from zarathustra.core.types import ZERO32, SubmissionIndex
from zarathustra.formats.evaluators.holdout import find_holdout, find_test_set_cid  # noqa: TID251
from zarathustra.formats.limits import MAX_ARCHITECTURE_BYTES
from zarathustra.formats.named_file import find_named_cid, is_json_object, iter_linked_cids
from zarathustra.store.cid import BlockId, Codec, parse_cid
from zarathustra.store.downloader import read_blocks
from zarathustra.store.node import find_block_id
from zarathustra.store.unixfs import FileReader, Walk

# These limit the work and the space that one project can demand for the price of its creation.
MAX_OWNER_FILES: Final = 256
MAX_OWNER_BYTES: Final = 1 << 30
MAX_DEPTH: Final = 3
MAX_DOCUMENT_BYTES: Final = 16 << 20  # the largest preprocessing file
MAX_CACHED_DOCUMENTS: Final = 1_024


@dataclass(frozen=True)
class _Document:
    """The CIDs inside a file.

    `needed` is the base model or data set without which no task can be evaluated. If the file is an evaluator,
    `data_codec` completes the digests of its test data to CIDs, and `max_test_set_bytes` is what it declares.
    """

    links: tuple[BlockId, ...] = ()
    needed: tuple[BlockId, ...] = ()
    data_codec: Codec | None = None
    max_test_set_bytes: int = MAX_DATA_BYTES


@dataclass(frozen=True)
class Manifest:
    """The files of one project.

    Attributes:
        inputs: The baseline, the architecture, the evaluator, and the base model and data set that those name.
        owners: The inputs, the metadata, and the files that those link to.
        test_set: A competition's released test set, if there is one.
        models: The model, the report and any data from a gate, for each submission.
        sizes: The bytes that each file takes from a budget. A file is missing here until its first block has arrived.
        invalid: The files that are too large or malformed, and are never kept.
        documents: The links that were followed from each file. They still count if the store loses that file.
        max_test_set_bytes: The space to reserve for a test set that is not released yet.
    """

    history: History
    inputs: tuple[BlockId, ...]
    owners: tuple[BlockId, ...]
    test_set: tuple[BlockId, ...]
    models: Mapping[SubmissionIndex, tuple[BlockId, ...]]
    sizes: Mapping[BlockId, int]
    invalid: frozenset[BlockId]
    documents: Mapping[BlockId, _Document]
    max_test_set_bytes: int = MAX_DATA_BYTES

    @property
    def roots(self) -> set[BlockId]:
        return {*self.owners, *self.test_set, *self.list_files(self.models)}

    def exclude(self, roots: frozenset[BlockId]) -> Manifest:
        """Return a copy in which these files are not to be kept."""
        return replace(self, invalid=self.invalid | (roots & self.roots)) if roots else self

    def list_files(self, indices: Iterable[SubmissionIndex]) -> list[BlockId]:
        """Return the files of some of the project's submissions."""
        return [root for index in indices for root in self.models[index]]

    def get_sizes(self, roots: Iterable[BlockId]) -> dict[BlockId, int]:
        """Return the sizes of the valid ones of these files. An unknown size is 0."""
        return {root: self.sizes.get(root, 0) for root in roots if root not in self.invalid}


class Surveyor:
    """Builds manifests. It never uses the network, so a manifest grows as the project's files arrive."""

    def __init__(self, inventory: Inventory) -> None:
        self._inventory = inventory
        self._documents = BoundedDict[BlockId, _Document](MAX_CACHED_DOCUMENTS)

    async def survey(self, history: History, previous: Manifest | None) -> Manifest:
        """Return a project's manifest. Sizes of evicted files come from the `previous` one. Raises Retry."""
        known: dict[BlockId, int | None] = {**previous.sizes, **dict.fromkeys(previous.invalid)} if previous else {}
        earlier = previous.documents if previous else {}
        inputs = await self._list_inputs(history, known, earlier)
        documents = await self._follow_links(history, inputs, known, earlier)
        owners = tuple(documents)
        evaluator = find_block_id(history.params.evaluator_cid)
        declared = await self._read_document(evaluator, earlier) if evaluator else _Document()
        codec = declared.data_codec
        test_set = _name_data(codec, history.test_set)
        models = {index: _list_model_files(model, codec) for index, model in history.models.items()}
        roots = {*owners, *test_set, *(root for files in models.values() for root in files)}
        for root in roots.difference(owners):
            await self._measure(root, known)
        sizes = {root: size for root in roots if (size := known.get(root)) is not None}
        invalid = frozenset(root for root in roots if root in known and root not in sizes)
        return Manifest(
            history, inputs, owners, test_set, models, sizes, invalid, documents, declared.max_test_set_bytes
        )

    async def _list_inputs(
        self, history: History, sizes: dict[BlockId, int | None], earlier: Mapping[BlockId, _Document]
    ) -> tuple[BlockId, ...]:
        documents = _parse(history.params.architecture_cid, history.params.evaluator_cid)
        inputs = [*_parse(history.models[BASELINE].cid), *documents]
        for root in documents:
            await self._measure(root, sizes)
            inputs += (await self._read_document(root, earlier)).needed
        return tuple(dict.fromkeys(inputs))

    async def _follow_links(
        self,
        history: History,
        inputs: tuple[BlockId, ...],
        sizes: dict[BlockId, int | None],
        earlier: Mapping[BlockId, _Document],
    ) -> dict[BlockId, _Document]:
        """List the inputs, and then the owner's other files breadth first, as far as the limits allow.

        An input is never left out. Gateways would hold it without serving it, so it would neither arrive nor be absent.
        Replacements of the metadata come last, the newest first, so that their links cannot displace published data.
        """
        params = history.params
        documents = _parse(params.architecture_cid, params.evaluator_cid, *history.metadata_cids)
        published = dict.fromkeys([*inputs, *_parse(params.metadata_cid)])
        queue = deque((root, 0 if root in documents else MAX_DEPTH) for root in published)
        replacements = deque((root, 0) for root in dict.fromkeys(documents) if root not in published)
        seen, files, total = {*published, *documents}, {}, 0
        while queue or replacements:
            root, depth = (queue or replacements).popleft()
            size = await self._measure(root, sizes) or 0
            if total + size > MAX_OWNER_BYTES and root not in inputs:
                continue
            total += size
            is_followed = depth < MAX_DEPTH and (len(seen) < MAX_OWNER_FILES or root in inputs)
            document = await self._read_document(root, earlier) if is_followed else _Document()
            links = tuple(link for link in document.links if link not in seen)[: MAX_OWNER_FILES - len(seen)]
            files[root] = replace(document, links=links)
            seen.update(links)
            queue.extend((link, depth + 1) for link in links)
        return files

    async def _measure(self, root: BlockId, sizes: dict[BlockId, int | None]) -> int | None:
        """Record a file's size in `sizes` if the store has its first block, or None if that block is invalid."""
        inventory = self._inventory
        if root not in inventory.files and (block := await inventory.store.find_block(root)) is not None:
            walk = Walk(root, max_bytes=MAX_ARTEFACT_BYTES)
            try:
                opened = walk.open(walk.root, block)
            except Invalid:
                sizes[root] = None
                return None
            sizes.setdefault(root, max(opened.size, MIN_FILE_BYTES))
            if not opened.children or inventory.is_pinned(root):
                await inventory.add(root)
        if root in inventory.files:
            sizes[root] = inventory.files[root].footprint
        return sizes.get(root)

    async def _read_document(self, root: BlockId, earlier: Mapping[BlockId, _Document]) -> _Document:
        file = self._inventory.files.get(root)
        if root not in self._documents and file is not None and file.size <= MAX_DOCUMENT_BYTES:
            reader = FileReader(root, max_bytes=MAX_DOCUMENT_BYTES)
            with suppress(Invalid):
                if file.size > MAX_ARCHITECTURE_BYTES and not is_json_object(await self._read_start(root)):
                    self._documents[root] = _Document()
                elif await read_blocks(reader, self._inventory.store.find_block):
                    self._documents[root] = await asyncio.to_thread(_parse_document, reader.content())
        return self._documents.get(root) or earlier.get(root, _Document())

    async def _read_start(self, root: BlockId) -> bytes:
        walk = Walk(root, max_bytes=MAX_DOCUMENT_BYTES)
        position = walk.root
        while (block := await self._inventory.store.find_block(position.block_id)) is not None:
            opened = walk.open(position, block)
            if opened.data or not opened.children:
                return opened.data
            position = opened.children[0]
        return b"{"  # unknown, so the caller must not remember that the file has no links


def _parse_document(content: bytes) -> _Document:
    links = tuple(dict.fromkeys(_parse(*islice(iter_linked_cids(content), MAX_OWNER_FILES))))
    if len(content) > MAX_ARCHITECTURE_BYTES:
        return _Document(links)
    if holdout := find_holdout(content):  # its data set is only for training
        codec = parse_cid(find_test_set_cid(content, ZERO32)).codec
        return _Document(links, data_codec=codec, max_test_set_bytes=holdout.max_bytes)
    needed = _parse(find_named_cid(content) or "")
    return _Document(links, needed, needed[0].codec if needed else None)


def _list_model_files(model: Model, data_codec: Codec | None) -> tuple[BlockId, ...]:
    # A gate may choose its data before the reveal, and must be able to keep it secret until then.
    return (*_parse(model.cid, model.report), *_name_data(data_codec, model.data)) if model.cid else ()


def _name_data(codec: Codec | None, digest: bytes) -> tuple[BlockId, ...]:
    return (BlockId(codec, digest),) if codec is not None and digest else ()


def _parse(*cids: str) -> tuple[BlockId, ...]:
    return tuple(filter(None, map(find_block_id, cids)))
