"""Rewrites the user's own expression that reads other rows as a statistic of the training rows and a lookup.

A rewrite is shown only after it has been run and traced on the sample, so the rules need not foresee every argument.
"""

import ast
import re
from ast import Attribute, Call, Constant, Name, Subscript, unparse
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import count
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.converters.tracing.blocks import Block
from zarathustra.converters.tracing.errors import ADVICE, CONSTANT, HISTORY, is_user_code
from zarathustra.converters.tracing.interception import call_traced, intercept_libraries
from zarathustra.converters.tracing.proxy import Proxy, unwrap
from zarathustra.converters.tracing.source import TRAINING, Source, get_receiver, substitute

FITTED: Final = "_fitted_"
MAX_LAG_WEEKS: Final = 52


@dataclass(frozen=True)
class Rewrite:
    """A replacement for the expression `old`, in which FITTED is the value of `once` for the training rows.

    With a `lag`, it is not equal to `old`, but gives that expression's value so many days earlier.
    """

    old: ast.expr
    noun: str
    once: str
    new: str
    lag: int = 0


def suggest_rewrite(error: Exception, given: Block) -> str | None:
    """Return advice with code to paste, or None if there is no source code or no rewrite that works."""
    traceback, in_user_code = error.__traceback__, []
    while traceback:
        if is_user_code(traceback.tb_frame):
            in_user_code.append(traceback)
        traceback = traceback.tb_next
    with suppress(Exception):  # parts of the user's code run here, and the refusal matters more than their errors
        source = Source(in_user_code[-1])
        for rewrite in _list_rewrites(source, given.to_sample()):
            with suppress(Exception):
                return _try_rewrite(rewrite, source, given.to_sample())
    return None


def _try_rewrite(rewrite: Rewrite, source: Source, rows: Any) -> str:
    """Return the advice for a rewrite. Raises an exception if it fails, cannot be traced or has other values."""
    outer = {"np": np, "pd": pd, **source.frame.f_globals, **source.frame.f_locals}
    name, old, (once, subscript) = _choose_name(rewrite, rows, outer), unparse(rewrite.old), source.hoist(rewrite.once)
    new = substitute(rewrite.new, {FITTED: name + subscript})
    real = {key: unwrap(one).to_sample() if isinstance(one, Proxy) else one for key, one in outer.items()}
    real[name] = outer[name] = _evaluate(once, real | {TRAINING: rows})
    found, expected = _evaluate(new, real), _evaluate(old, real)
    if not rewrite.lag:
        tables = (pd.DataFrame(one if np.ndim(one) else [one]).astype(object) for one in (found, expected))
        pd.testing.assert_frame_equal(*(one.set_axis(range(one.shape[1]), axis=1) for one in tables), check_names=False)
    elif not set(expected.index) <= set(found.index):
        raise LookupError("the expression is not a column of the table")
    with intercept_libraries():
        call_traced(_evaluate(f"lambda: {new}", outer))
    steps = f"Run `{name} = {once}` once on the training rows, outside the function. Then replace `{old}` with `{new}`"
    if not rewrite.lag:
        return steps
    return (
        f"A test row's neighbors are hidden too, so no rewrite is equal. This one looks up the value of {rewrite.lag} "
        f"days earlier, which is missing if the test period is longer than that. {steps}"
    )


def _evaluate(code: str, names: dict[str, Any]) -> Any:
    return eval(code, dict(names))  # noqa: S307  the user's own code, which is running in this process already


def _choose_name(rewrite: Rewrite, rows: Any, taken: dict[str, Any]) -> str:
    columns = [
        word for word in re.findall(r"\b[^\W\d]\w*", unparse(rewrite.old)) if word in getattr(rows, "columns", ())
    ]
    stem = f"{columns[-1].lower() if columns else 'train'}_{rewrite.noun}"
    return next(name for number in count(1) if (name := f"{stem}_{number}".removesuffix("_1")) not in taken)


def _list_rewrites(source: Source, rows: Any) -> Iterator[Rewrite]:
    for node in source.list_chain():
        if ADVICE.get(_get_method(node)) is CONSTANT and not _reads_neighbors(node):
            yield Rewrite(node, _get_method(node), unparse(node), FITTED)
        elif not _reads_neighbors(node):
            yield from _rewrite_transform(node)
            yield from _rewrite_encoding(node)
    for node in reversed(list(source.list_chain())):
        if _reads_neighbors(node) and _get_method(node) in (*ADVICE, "transform", "apply", "reset_index"):
            yield from _rewrite_lag(node, source.table, rows)


def _get_method(node: ast.AST) -> str:
    return node.func.attr if isinstance(node, Call) and isinstance(node.func, Attribute) else ""


def _reads_neighbors(node: ast.expr) -> bool:
    return any(ADVICE.get(_get_method(one)) is HISTORY for one in ast.walk(node))


def _list_arguments(node: Call) -> str:
    return ", ".join(map(unparse, [*node.args, *node.keywords]))


def _find_groups(node: ast.expr) -> tuple[list[str], dict[str, str]]:
    """Return the keys of a method chain's `groupby` as columns, and the replacement that removes that call."""
    match node:
        case Call(Attribute(table, "groupby"), args, keywords):
            by = args[0] if args else next(one.value for one in keywords if one.arg == "by")
            keys = by.elts if isinstance(by, ast.List) else [by]
            columns = [Subscript(table, one, ast.Load()) if isinstance(one, Constant | Name) else one for one in keys]
            return list(map(unparse, columns)), {unparse(node): unparse(table)}
        case Call() | Attribute() | Subscript():
            return _find_groups(get_receiver(node))
    return [], {}


def _list_lookups(keys: Sequence[str]) -> Iterator[str]:
    """Yield expressions that may look these columns up in the Series FITTED."""
    if len(keys) == 1:  # without `astype`, a categorical would map to a categorical, which has no arithmetic
        yield f"({keys[0]}).map({FITTED}).astype(float)"
        yield f"({keys[0]}).astype(object).map({FITTED})"
    for index in (f"from_arrays([{', '.join(keys)}])", f"from_frame({keys[0]})"):  # a variable may hold several names
        yield f"pd.Series({FITTED}.reindex(pd.MultiIndex.{index}).to_numpy(), index=({keys[0]}).index)"


def _rewrite_transform(node: ast.expr) -> Iterator[Rewrite]:
    keys, ungrouped = _find_groups(node)
    match node:
        case Call(Attribute(groups, "transform"), [ast.Lambda(ast.arguments(args=[group]), body)]) if keys:
            calls = {
                unparse(one): _get_method(one) for one in ast.walk(body) if ADVICE.get(_get_method(one)) is CONSTANT
            }
            named = ", ".join(f"{name}=lambda {group.arg}: {one}" for one, name in calls.items())
            once = f"{unparse(groups)}.agg({named})"
            column = {group.arg: substitute(unparse(groups), ungrouped)}
            for lookup in _list_lookups(keys):
                parts = {one: substitute(lookup, {FITTED: f"{FITTED}[{name!r}]"}) for one, name in calls.items()}
                yield Rewrite(node, "by_group", once, substitute(unparse(body), parts | column))
    match node:
        case Call(Attribute(groups, "transform")) if keys:
            once = f"{unparse(groups)}.agg({_list_arguments(node)})"
            yield from (Rewrite(node, "by_group", once, lookup) for lookup in _list_lookups(keys))


def _rewrite_encoding(node: ast.expr) -> Iterator[Rewrite]:
    match node:
        case Call(Attribute(_, "cut" | "qcut" as method), [column, *_], keywords):
            once = f"pd.{method}({_list_arguments(node)}, retbins=True)[1]"
            options = "".join(f", {unparse(one)}" for one in keywords if one.arg in ("labels", "right", "precision"))
            # Open ends also take the test rows beyond the training range, but they would change an interval's name.
            for edges in (f"[-np.inf, *{FITTED}[1:-1], np.inf]", f"{FITTED}, include_lowest=True", FITTED):
                yield Rewrite(node, "edges", once, f"pd.cut({unparse(column)}, {edges}{options})")
        case Subscript(Call(Attribute(owner, "factorize"), args) as call, Constant(0)):
            new = f"pd.Categorical({unparse(args[0] if args else owner)}, {FITTED}).codes"
            yield Rewrite(node, "values", f"list({unparse(call)}[1])", new)
        case Attribute(Attribute(Call(Attribute(column, "astype")), "cat") as accessor, "codes"):
            new = f"({unparse(column)}).astype(pd.CategoricalDtype({FITTED})).cat.codes"
            yield Rewrite(node, "values", f"{unparse(accessor)}.categories", new)


def _rewrite_lag(node: ast.expr, table: str, rows: Any) -> Iterator[Rewrite]:
    """Yield lookups of the expression's earlier value in the same group, by the date that the rows are sorted by."""
    dates, keys = rows.select_dtypes("datetime"), _find_groups(node)[0]
    name = max(dates, key=lambda one: (dates[one].is_monotonic_increasing, dates[one].count()))
    weeks = (dates[name].max() - dates[name].min()).days // 7
    day, lag = f"{table}[{name!r}].dt.normalize()", 7 * min(weeks // 2, MAX_LAG_WEEKS)
    for lookup in _list_lookups([*keys, f"{day} - pd.Timedelta(days={lag})"]) if lag else ():
        yield Rewrite(node, "history", f"{unparse(node)}.groupby([{', '.join([*keys, day])}]).mean()", lookup, lag)
