"""The accessors `.str` and `.cat`."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial, reduce
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.converters.tracing import operations, texts
from zarathustra.converters.tracing.api.elementwise import apply_operator, astype, fill_missing
from zarathustra.converters.tracing.blocks import Block, join_blocks
from zarathustra.converters.tracing.choices import tabulate
from zarathustra.converters.tracing.errors import CODES, refuse, refuse_call, refuse_other_rows
from zarathustra.converters.tracing.operations import require_present
from zarathustra.converters.tracing.proxy import traces, traces_property
from zarathustra.converters.tracing.symbols import Choice, Series, Symbol, Text, get_origin, list_occurring, sample

TEXT_METHODS: Final = (
    "__getitem__ capitalize casefold contains count endswith extract find fullmatch get isalnum isalpha isdigit "
    "islower isnumeric isupper len lower lstrip match partition removeprefix removesuffix replace rfind rsplit rstrip "
    "slice split startswith strip title upper zfill center findall index isdecimal isspace istitle join ljust "
    "normalize pad repeat rjust rpartition slice_replace swapcase translate get_dummies"
)
CATEGORY_METHODS: Final = (
    "add_categories as_ordered as_unordered remove_categories rename_categories reorder_categories set_categories"
)


def _call_on_text(method: str, x: Block, *args: Any, **options: Any) -> Block:
    def real(values: Series) -> Any:
        is_text = isinstance(values.dtype, pd.StringDtype | pd.CategoricalDtype)  # the dtype decides what NaN becomes
        return getattr((values if is_text else values.astype(object)).str, method)(*args, **options)

    if not x.is_flat and method in ("__getitem__", "get"):  # the pieces of a `Text`
        return x.holding(x.symbols[args[0]])
    require_present(x.symbol)
    symbol, found = get_origin(x.symbol), real(sample(x.symbol))
    if isinstance(symbol, Text) and (kept := _keep_parts(method, symbol, real, args)) is not None:
        return x.holding(kept, x.names[0])
    if isinstance(symbol, Text) and method == "split" and (pieces := texts.split_text(symbol, (*args, " ")[0])):
        return Block(tuple(pieces), tuple(range(len(pieces))))
    choice = operations.list_values(symbol)
    if not isinstance(found, pd.DataFrame):
        return x.holding(tabulate(real, choice), x.names[0])
    names, filling = tuple(real(list_occurring(choice))), 0 if method == "get_dummies" else np.nan
    return Block(
        tuple(
            tabulate(lambda values, name=name: real(values).get(name, [filling] * len(values)), choice)
            for name in names
        ),
        names,
    )


def _keep_parts(method: str, text: Text, real: Callable[[Series], Any], args: Sequence[Any]) -> Symbol | None:
    """Apply a method that needs no table of the text's values, or return None."""
    if method == "__getitem__" and args:
        return texts.slice_text(text, args[0])
    if method == "slice" and args:
        is_start_only = len(args) == 1  # Python's `slice` would take a single argument as the end
        return texts.slice_text(text, slice(args[0], None) if is_start_only else slice(*args))
    return texts.rewrite_number(text, real) if method in ("zfill", "strip", "lower") else None


@traces("str.cat")
def concatenate_texts(x: Block, others: Any, sep: str = "", na_rep: str | None = None) -> Block:
    table = astype(join_blocks([x, *(others if isinstance(others, list) else [others])]), object)
    columns = fill_missing(table, na_rep).list_columns()
    return reduce(lambda a, b: apply_operator("add", apply_operator("add", a, sep), b), columns)


def _call_on_categories(method: str, x: Block, *args: Any, **options: Any) -> Block:
    def real(values: Series) -> Series:
        return getattr(values.cat, method)(*args, **options)

    if method == "set_categories" and not options.get("rename"):
        return astype(x, real(sample(x.symbol)).dtype)
    choice = _get_categorical(x, is_fixed=method != "add_categories")
    return x.holding(replace(tabulate(real, choice), origin=choice.origin), x.names[0])


def _get_categorical(x: Block, *, is_fixed: bool = True) -> Choice:
    require_present(x.symbol)
    if not isinstance(x.symbol, Choice):
        raise refuse("a number or a date is used as a category")
    if is_fixed and x.symbol.origin:
        raise refuse_other_rows("numbering the values that occur", CODES)
    return x.symbol


for _name in TEXT_METHODS.split():
    traces(f"str.{_name}")(partial(_call_on_text, _name))
for _name in CATEGORY_METHODS.split():
    traces(f"cat.{_name}")(partial(_call_on_categories, _name))


@traces_property("cat.codes")
def get_codes(x: Block) -> Block:
    return x.holding(tabulate(lambda values: values.cat.codes, _get_categorical(x)))


@traces_property("cat.categories")
def list_categories(x: Block) -> Any:
    return x.holding(_get_categorical(x)).list_dtypes().iloc[0].categories


@traces("pandas.factorize")
def refuse_factorize(*_: Any, **__: Any) -> None:
    raise refuse_call("factorize")
