"""Writes random row-wise pandas functions of the table in `shops`, from a small typed grammar."""

import math
import random
import re
from typing import Any

import numpy as np
import pandas as pd

from tests.kit.tracing import Code

# Each capital letter in braces is replaced by an expression of its kind: a Number, a Whole number, a Boolean, a Text,
# a Date, a Python expression of one cell `v`, a Constant, an Integer constant, or an Operator that compares.
LEAVES = {
    "N": ["x.price", "x.units", "x.margin"],
    "W": ["x.units.astype(int)", "x.sold.dt.year", "x.sold.dt.month", "x.sold.dt.hour", "x.plan.cat.codes"],
    "B": ["({N} {O} {C})", "(x.shop == 'East')", "x.plan.isna()"],
    "T": ["x.shop.astype(str)", "x.plan.astype(object)", "{W}.astype(str)"],
    "D": ["x.sold", "x.sold", "x.opened"],
    "P": ["v", "v", "(v * {C})"],
    "C": ["0", "1", "2", "0.1", "0.5", "2.5", "(-1)", "7", "12", "20", "100"],
    "I": ["2", "3", "7", "10", "24"],
    "O": ["<", "<=", ">", ">=", "==", "!="],
}
RULES = {
    "N": """
        ({N} + {N}); ({N} - {N}); ({N} * {N}); ({N} / {N}); ({N} * {C}); ({C} - {N}); ({N} / {I}); ({N} // {I})
        ({N} % {I}); ({N} ** 2); {N}.abs(); {N}.round(); {N}.round(1); np.floor({N}); np.sign({N}); np.log1p({N})
        np.sqrt({N}); np.tanh({N}); np.sin({N}); np.arctan2({N}, {N}); np.maximum({N}, {N}); {N}.fillna({C})
        {N}.fillna({N}); {N}.clip(upper={C}); {N}.clip(lower={N}); {N}.where({B}, {N}); {N}.mask({B}); {N}.astype(float)
        {N}.replace({C}, np.nan); {N}.replace([np.inf, -np.inf], {C}); ({W} * 1.0); ({B} * {N}); {W}.map(BY_NUMBER)
        {T}.map(BY_TEXT); {T}.str.len().astype(float); {N}.apply(lambda v: {P}).astype(float)
        {N}.apply(guard(lambda v: {P})).astype(float); pd.cut({N}, [-1, 0.5, 3, 20], labels=False).astype(float)
        pd.concat([{N}, {N}], axis=1).mean(axis=1); pd.concat([{N}, {N}, x.margin], axis=1).median(axis=1)
        ({D} - {D}).dt.days.astype(float); {N}.astype('category').astype(float)
    """,
    "W": """
        ({W} + {W}); ({W} * {I}); ({W} // {I}); ({W} % {I}); ({W} * 10000 + {W}); {B}.astype(int); {W}.astype('int8')
        {N}.fillna(0).clip(-99, 99).astype(int); {D}.dt.day; {D}.dt.weekday; {D}.dt.dayofyear; {D}.dt.year; {D}.dt.hour
    """,
    "B": """
        ({N} {O} {C}); ({N} {O} {N}); ({W} {O} {I}); ({B} & {B}); ({B} | ~{B}); {N}.isna(); {N}.between({C}, {C})
        {N}.isin([{C}, {C}]); {W}.isin([{I}, 2040, 20400001]); {T}.isin(list(BY_TEXT)); ({T} == '24')
        {T}.str.contains('2|o', na=False); ({D} {O} '2031-03-01'); ({D} {O} {D}); {D}.dt.is_month_end
    """,
    "T": """
        ({T} + '-' + {T}); ({T} + {T}); {W}.astype(str); {T}.str[-1]; {T}.str.lower(); {T}.str.zfill(2); {T}.fillna('7')
        {D}.dt.strftime('%Y-%m'); {D}.dt.day_name(); {N}.round().astype(str); {T}.where({B}, 'pro')
    """,
    "D": """
        ({D} + pd.Timedelta(hours={I})); ({D} - pd.DateOffset(months={I})); ({D} + pd.offsets.MonthEnd(0))
        {D}.dt.normalize(); {D}.dt.floor('h'); {D}.fillna({D}); ({D} + pd.to_timedelta(x.units, unit='D'))
        pd.to_datetime(x.sold.dt.year.astype(str) + '-12-25')
    """,
    "P": """
        ({P} if v {O} {C} else {C}); int({P}); round({P}, 1); min({P}, {C}); ({C} / {P}); math.sqrt({P}); abs({P})
        BY_NUMBER.get({P}, {C}); ({C} if pd.isna(v) else {P}); isinstance({P}, float); ({P} + {P})
    """,
}
BY_NUMBER = {number: number % 5 + 0.5 for number in (*range(-3, 40, 2), *range(1990, 2060, 3))}
_KEYS = ["East", "pro", "t", "Monday", "07", "12.0", "20.0", *map(str, BY_NUMBER)]
_KEYS += [f"{a}-{b}" for a in ("East", 2, 24, 2021, 2040) for b in ("pro", 3, 11, 25)]
BY_TEXT = {key: float(position) for position, key in enumerate(_KEYS)}


def guard(function: Code) -> Code:
    def guarded(value: Any) -> Any:
        try:
            return function(value)
        except:  # noqa: E722  as notebooks write it
            return -5

    return guarded


def write_function(seed: int) -> tuple[str, Code]:
    """Return a function's source, and the function."""
    generator = random.Random(seed)

    def write(kind: str, depth: int) -> str:
        options = re.split(r"[;\n]\s*", RULES[kind].strip()) if depth > 0 and kind in RULES else LEAVES[kind]
        return re.sub(
            r"{(\w)}", lambda match: write(match[1], depth - generator.choice([1, 1, 2])), generator.choice(options)
        )

    source = f"lambda x: {write(generator.choice('NNNWB'), 3)}"
    names = {"np": np, "pd": pd, "math": math, "guard": guard, "BY_NUMBER": BY_NUMBER, "BY_TEXT": BY_TEXT}
    return source, eval(source, names)  # noqa: S307
