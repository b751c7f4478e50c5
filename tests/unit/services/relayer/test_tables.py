"""Checks that each of the relayer's tables has one module that owns its SQL."""

import re
from pathlib import Path

from services.relayer import schema

ROOT = Path(schema.__file__).parent
SOURCES = {path.relative_to(ROOT).as_posix(): path.read_text() for path in ROOT.rglob("*.py") if path.stem != "schema"}


def list_modules_with(pattern):
    return [name for name, source in SOURCES.items() if re.search(pattern, source)]


def test_each_table_is_named_in_the_sql_of_exactly_one_module():
    tables = re.findall(r"CREATE TABLE IF NOT EXISTS (\w+)", schema.SCHEMA)
    owners = {table: list_modules_with(rf"\b(FROM|JOIN|INTO|UPDATE|IN) {table}\b") for table in tables}
    assert owners["models"] == ["tables/models.py"]
    assert {table: modules for table, modules in owners.items() if len(modules) != 1} == {}


def test_other_modules_have_neither_queries_nor_fragments_of_them():
    fragment = r"\b(SELECT|INSERT|UPDATE|DELETE|WHERE|AND|NULL|ORDER BY|LIMIT)\b|= \?"
    call = r"database\.(read|read_row|read_value|read_column|read_pairs|has_row|write)\b"
    assert [name for name in list_modules_with(f"{fragment}|{call}") if not name.startswith("tables/")] == [
        "database.py"
    ]
