"""Reads TRL's rows from JSON Lines, Parquet, a list or a `datasets.Dataset`, and tokenizes them."""

import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from hashlib import sha256
from os import PathLike
from pathlib import Path
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.decoding import decode_unicode
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.datasets.tables.arrow_files import iter_parquet
from zarathustra.datasets.tables.json_file import parse_documents
from zarathustra.files.reading import read_file, translate_read_errors
from zarathustra.scoring.language.text import Row, TextCodec
from zarathustra.telemetry.status_line import show_detail

SUFFIXES: Final = (".jsonl", ".ndjson", ".json", ".parquet")
TEXT_COLUMNS: Final = ("messages", "prompt", "completion", "text")
# Other columns, such as a customer's id, are never published.
COLUMNS: Final = (*TEXT_COLUMNS, "tools", "chat_template_kwargs")
MAX_FILE_BYTES: Final = 256 << 20
MAX_ROWS: Final = 500_000


@dataclass(frozen=True, eq=False)
class Chat:
    """A row with its token ids, and the mask of those whose loss counts. `place` names it in errors."""

    place: str
    line: bytes  # the row as one line of JSON
    tokens: NDArray[np.int32]
    mask: NDArray[np.bool_]

    @property
    def digest(self) -> bytes:
        """A hash of the tokens, which rows share if they differ only in their notation."""
        return sha256(self.tokens.tobytes()).digest()


def is_chat_file(source: object) -> bool:
    return isinstance(source, str | PathLike) and Path(source).suffix.lower() in SUFFIXES


def validate_source(source: object, name: str) -> None:
    """Raise Invalid unless the argument `name` can hold chats. This reads nothing, so it can precede a download."""
    if not isinstance(source, str | PathLike):
        if not isinstance(source, Iterable) or isinstance(source, Mapping | bytes):
            kind = type(source).__name__
            raise refuse(f"`{name}` must be a file, a list of chats or one split of a data set, not a {kind}")
    elif not is_chat_file(source):
        why = f"with a model's name as `module`, `{name}` must hold chats, in a .jsonl or .parquet file"
        raise refuse(f"{why}. For other rows, pass an instance of torch.nn.Module")
    elif not Path(source).exists():
        raise Invalid(Reason.UNREADABLE, f"`{name}`: {Path(source)} does not exist")


def read_chats(source: Any, name: str, codec: TextCodec) -> list[Chat]:
    """Read and tokenize the rows of the argument `name`. Raises Invalid(BAD_DATA) with the place of a bad row."""
    chats: list[Chat] = []
    for place, row in _iter_rows(source, name):
        if len(chats) == MAX_ROWS:
            raise refuse(f"`{name}` has more than {MAX_ROWS:,} rows: pass a sample")
        chats.append(_encode(place, row, codec))
        if len(chats) % 1000 == 0:
            show_detail(f"{len(chats):,} of `{name}`")
    return chats


def refuse(why: str) -> Invalid:
    return Invalid(Reason.BAD_DATA, why).with_own_remedy()


def _iter_rows(source: Any, name: str) -> Iterator[tuple[str, object]]:
    if isinstance(source, str | PathLike):
        yield from _iter_file(Path(source))
    else:
        rows = source.to_dict("records") if hasattr(source, "iloc") else source
        yield from ((f"row {number} of `{name}`", row) for number, row in enumerate(rows, start=1))


def _iter_file(path: Path) -> Iterator[tuple[str, object]]:
    try:
        with translate_read_errors("the file"):
            if path.suffix.lower() == ".parquet":
                rows: Iterable[object] = (row for table in iter_parquet(path) for row in table.to_pylist())
            else:
                documents = dict(parse_documents(decode_unicode(read_file(path, max_bytes=MAX_FILE_BYTES))))
                if len(documents) != 1 or not isinstance(whole := documents.get(1), list):
                    yield from ((f"line {number} of {path.name}", row) for number, row in documents.items())
                    return
                rows = whole
            yield from ((f"row {number} of {path.name}", row) for number, row in enumerate(rows, start=1))
    except Invalid as error:
        raise Invalid(error.reason, f"{path.name}: {error.message}", **error.details) from error


def _encode(place: str, row: object, codec: TextCodec) -> Chat:
    if not isinstance(row, Mapping):
        raise refuse(f'{place} must be an object such as {{"messages": […]}}, not {type(row).__name__}')
    try:
        kept = {name: row[name] for name in COLUMNS if row.get(name) is not None}
        line = json.dumps(kept, ensure_ascii=False, default=_to_json).encode()
        # The row as entrants will read it. One without a known column is passed whole, so that the error lists its own.
        published: Row = json.loads(line) if kept else row
        tokens, mask = codec.encode_row(published)
    except (ValueError, TypeError) as error:
        raise refuse(f"{place}: {error}") from error
    if not any(mask):
        raise refuse(f"{place} has no token to predict")
    return Chat(place, line, np.array(tokens, np.int32), np.array(mask))


def _to_json(value: object) -> object:
    if isinstance(value, np.ndarray | np.generic):  # as in a DataFrame that was read from Parquet
        return value.tolist()
    raise TypeError(f"a {type(value).__name__} cannot be written as JSON")
