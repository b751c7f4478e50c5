"""Site search: finds projects in any state by their text, and events by a hash or CID."""

from collections.abc import AsyncIterator, Sequence
from typing import Final, NamedTuple

import msgspec
from sqlalchemy import ColumnElement, RowMapping, or_, select
from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.reads.queries import read_project, select_projects
from services.portal.projection.tables import IS_SHOWN, facts, projects
from services.portal.schemas import About, Project
from zarathustra.store.cid import BlockId

MAX_SEARCHED: Final = 20_000  # projects, the newest first: anyone can publish them, and each search reads them all
MAX_MATCHES: Final = 500
MAX_EVENTS: Final = 100  # anyone can submit the same CID again and again
MAX_WORDS: Final = 12  # of a search; each one scans every project's text
PUNCTUATION: Final = "\"'“”.,;:!?()"
BATCH: Final = 1_000  # projects in memory at a time


class Mention(NamedTuple):
    """The project, submission, operator and account that a chain event refers to. Each can be None."""

    project_id: int | None
    submission_index: int | None
    operator: bytes | None
    account: bytes | None


def split_words(query: str) -> list[str]:
    """Return the words of a search, without the punctuation around them."""
    return [word.strip(PUNCTUATION) or word for word in _fold(query).split()][:MAX_WORDS]


def has_words(text: str, words: Sequence[str]) -> bool:
    """Return whether a text contains all `words` of a search, in any order, also as parts of longer ones."""
    folded = _fold(text)
    return all(word in folded for word in words)


def _fold(text: str) -> str:
    return text.casefold().replace("’", "'")  # phones type the curly apostrophe


def join_searched_text(project_id: int, about: About | None) -> str:
    """Return the text that a search looks at: a project's number, title, description and tags."""
    texts = () if about is None else (about.title, about.description, *about.tags)
    return f"{project_id} {' '.join(texts)}"


async def search_projects(connection: AsyncConnection, texts: Sequence[str]) -> Sequence[Project]:
    """Return the newest projects whose searched text contains all words of `texts`."""
    words, found = split_words(" ".join(texts)), []
    async for row in _scan(connection, "metadata"):
        text = join_searched_text(row["id"], msgspec.json.decode(row["metadata"] or b"null", type=About | None))
        if has_words(text, words):
            found.append(row["id"])
    return await read_projects(connection, found[:MAX_MATCHES])


async def search_project_files(connection: AsyncConnection, file: BlockId) -> Sequence[Project]:
    """Return the newest projects that use a file: as architecture, evaluator, metadata, data or test set."""
    names = [name.encode() for name in (file.cid, file.v0_text, file.digest.hex())]  # a test set has only a digest
    documents = ("document", "metadata", "evaluator")
    found = [
        row["id"]
        async for row in _scan(connection, *documents)
        if any(name in (row[document] or b"") for document in documents for name in names)
    ]
    return await read_projects(connection, found[:MAX_MATCHES])


async def search_hash(connection: AsyncConnection, value: bytes) -> Sequence[Mention]:
    """Return the projects, submissions, operators and accounts that a transaction hash or task id refers to."""
    return await _list_mentions(connection, or_(facts.c.transaction_hash == value, facts.c.task_id == value))


async def search_cid(connection: AsyncConnection, file: BlockId) -> Sequence[Mention]:
    """Return the projects and submissions that a model, report or metadata CID belongs to."""
    return await _list_mentions(connection, facts.c.cid.in_((file.cid, file.v0_text)))


async def read_projects(connection: AsyncConnection, project_ids: Sequence[int]) -> Sequence[Project]:
    """Return projects by number, the newest first."""
    query = select_projects().where(projects.c.project_id.in_(project_ids)).order_by(projects.c.project_id.desc())
    return [read_project(row) for row in (await connection.execute(query)).mappings()]


async def _list_mentions(connection: AsyncConnection, is_chosen: ColumnElement[bool]) -> Sequence[Mention]:
    query = select(*(facts.c[name] for name in Mention._fields)).where(is_chosen, facts.c.is_live)
    return [Mention(*row) for row in await connection.execute(query.order_by(facts.c.sequence).limit(MAX_EVENTS))]


async def _scan(connection: AsyncConnection, *documents: str) -> AsyncIterator[RowMapping]:
    """Yield the `id` and the named documents of projects. SQL cannot case-fold the JSON that the tables store."""
    everything = select_projects()
    columns = (projects.c.project_id.label("id"), *(everything.selected_columns[name] for name in documents))
    query = everything.with_only_columns(*columns).where(IS_SHOWN).order_by(projects.c.project_id.desc()).limit(BATCH)
    batch = query
    for _ in range(MAX_SEARCHED // BATCH):
        rows = (await connection.execute(batch)).mappings().all()
        for row in rows:
            yield row
        if len(rows) < BATCH:
            return
        batch = query.where(projects.c.project_id < rows[-1]["id"])
