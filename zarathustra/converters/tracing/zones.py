"""Time zones: converts between UTC and local time with the zone's own transitions, as pandas knows them."""

from dataclasses import replace
from typing import Any, Final

import numpy as np
import pandas as pd

from zarathustra.converters.graph.arithmetic import add, greater, sum_trees, where
from zarathustra.converters.graph.builder import Array, Value
from zarathustra.converters.graph.calendar import TYPICAL_DAYS, remainder, to_typical_day
from zarathustra.converters.graph.shaping import lookup
from zarathustra.converters.tabular.splits import make_stump
from zarathustra.converters.tracing import dates
from zarathustra.converters.tracing.errors import refuse
from zarathustra.converters.tracing.symbols import ORIGIN, Moment

FIRST_DAY: Final = -58_000  # in 1841, before any zone's first transition


def to_local(moment: Moment) -> Moment:
    """Return a date as the naive time on the clocks of its zone."""
    if moment.zone is None:
        return moment
    instants, shifts = _list_transitions(moment.zone)
    return dates.shift(moment, Moment(0.0, _look_up(moment, instants, shifts), is_span=True), 1)


def localize(moment: Moment, zone: Any, ambiguous: Any = "NaT", nonexistent: Any = "NaT") -> Moment:
    """Return a naive time on the clocks of a zone as a date in that zone. The options are those of `tz_localize`."""
    if zone is None:
        return moment
    if str(ambiguous) not in ("raise", "NaT", "True", "False") or nonexistent not in ("raise", "NaT", "shift_forward"):
        raise refuse("this way to resolve a change of the clocks is not supported", 'Pass "NaT"')
    instants, shifts = _list_transitions(zone)
    # These two differ only in the hour that the clocks skip or repeat.
    old, new = (_look_up(moment, instants + end(shifts[:-1], shifts[1:]), shifts) for end in (np.maximum, np.minimum))
    if len(instants):
        repeated = {"True": old, "False": new}.get(str(ambiguous), np.nan)
        skipped = add(old, remainder(dates.get_parts(moment)[1], 3600)) if nonexistent == "shift_forward" else np.nan
        old = where(greater(old, new), repeated, where(greater(new, old), skipped, old))
    return replace(dates.shift(moment, Moment(0.0, old, is_span=True), -1), zone=zone)


def _list_transitions(zone: Any) -> tuple[Array, Array]:
    """Return the seconds since 2000 at which a zone's UTC offset changes, and the offsets before and after them."""

    def measure(seconds: Array) -> Array:
        times = pd.DatetimeIndex(ORIGIN + seconds.astype("timedelta64[s]"))
        return np.asarray((times.tz_localize("UTC").tz_convert(zone).tz_localize(None) - times).total_seconds())

    grid = np.arange(FIRST_DAY, TYPICAL_DAYS.stop, 6) * dates.DAY  # no offset has lasted less than six days
    shifts = measure(grid)
    changes = np.flatnonzero(np.diff(shifts))
    low, high = grid[changes], grid[changes + 1]
    while (high - low > 1).any():
        middle = (low + high) // 2
        is_before = measure(middle) == shifts[changes]
        low, high = np.where(is_before, middle, low), np.where(is_before, high, middle)
    return high, np.append(shifts[changes], shifts[-1])


def _look_up(moment: Moment, instants: Array, shifts: Array) -> Value | float:
    """Return the offset that follows the last of the instants that a date has reached."""
    if not len(instants):
        return float(shifts[0])
    (day, second), (days, seconds) = dates.get_parts(moment), np.divmod(instants, dates.DAY)
    day = where(greater(day, TYPICAL_DAYS.start), to_typical_day(day), day)  # by then, only yearly rules are left
    earlier = sum_trees(day, [[make_stump(0, one) for one in days]])
    today = greater(second, lookup(day, days, seconds - 1, default=dates.DAY))
    return lookup(add(earlier, today), np.arange(len(shifts)), shifts)
