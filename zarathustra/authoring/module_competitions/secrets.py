"""Searches the texts behind a module's tokens for secrets, which the published ids would let anybody decode."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from zarathustra.authoring.module_competitions.sources import fetch_rows, get_dataset
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding
from zarathustra.datasets.arrays import Arrays, open_rows
from zarathustra.datasets.tokens import load_cached_tokenizer
from zarathustra.formats.source_checks import check_for_secret

CHUNK_ROWS: Final = 4_096


def check_texts(parts: Mapping[str, Any]) -> list[Finding]:
    """Search the texts that the owner's data sets have beside their tokens. `parts` has each data set by its name."""
    findings = []
    for part, data in parts.items():
        if data is not None:
            texts = "\n".join(_iter_texts(open_rows(get_dataset(data), part)))
            findings += check_for_secret(f"{part} data", texts.encode(errors="replace"))
    return findings


def _iter_texts(source: Any) -> Iterator[str]:
    if isinstance(source, Mapping):
        for column in source.values():
            if len(column) and isinstance(next(iter(column)), str):
                yield from map(str, column)
        return
    for start in range(0, len(source), CHUNK_ROWS):
        for row in fetch_rows(source, range(start, min(start + CHUNK_ROWS, len(source)))):
            values = row.values() if isinstance(row, Mapping) else row if isinstance(row, tuple | list) else [row]
            yield from (value for value in values if isinstance(value, str))


def check_tokens(tokenizer_name: str, column: str, parts: Mapping[str, Arrays]) -> list[Finding]:
    """Search the decoded tokens, if this machine has the tokenizer that made them."""
    with suppress(Invalid):
        tokenizer = load_cached_tokenizer(tokenizer_name)
        texts = {part: tokenizer.decode_batch(rows[column].clip(0).tolist()) for part, rows in parts.items()}
        return [one for part in parts for one in check_for_secret(f"{part} data", "\n".join(texts[part]).encode())]
    return []
