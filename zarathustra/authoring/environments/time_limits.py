"""Chooses the step at which episodes are truncated, for an environment that declares no limit."""

from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, replace
from typing import Any, Final

from zarathustra.authoring.environments.independence import plan_episodes
from zarathustra.authoring.environments.playing import Player, Record
from zarathustra.authoring.environments.rollouts import USUAL_CALLS
from zarathustra.authoring.environments.sources import opening
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

LONGEST_EPISODE: Final = 10_000  # steps; a year of hours fits
# A better policy may last longer, so the limit is a multiple of the longest episode. It is smaller if all are equal.
MIN_HEADROOM: Final = 2
MAX_HEADROOM: Final = 10


@dataclass(frozen=True)
class TimeLimit:
    """The most steps of an episode. If creation has chosen them, `note` tells the owner why."""

    steps: int
    note: str = ""


def choose_time_limit(player: Player, make: Callable[[], Any], name: str) -> TimeLimit:
    """Play some episodes to their end, and return a limit that cuts none short. Raises Invalid if one goes on."""
    player, records = replace(player, steps=LONGEST_EPISODE), list[Record]()
    with opening(make, 0), closing(make()) as env:
        for number in plan_episodes():
            record = player.play_in_turn(env, [number])[number]
            if not (record.ending or record.error):
                raise _ask_for_limit(f"{name} has no time limit, and an episode lasts beyond {LONGEST_EPISODE:,} steps")
            records.append(record)
    if not (finished := [record for record in records if record.ending]):
        raise _ask_for_limit(f"{name} has no time limit, and every trial episode fails with {records[0].error}")
    lengths = [len(record.rewards) for record in finished]
    longest = max(lengths)
    endings = [record.ending for record in finished if len(record.rewards) == longest]
    if endings.count("truncated") > 1:
        return TimeLimit(longest, f"set to {longest:,}, where the environment truncates its episodes")
    steps = MIN_HEADROOM * longest
    if min(lengths) < longest:
        steps = max(steps, min(MAX_HEADROOM * longest, USUAL_CALLS))
    return TimeLimit(steps, f"set to {steps:,}, as all trial episodes ended by step {longest:,}")


def _ask_for_limit(why: str) -> Invalid:
    remedy = "Pass `episodes=zarathustra.Episodes(max_steps=…)`, or give `project init` the option --max-steps"
    return Invalid(Reason.BAD_ARGUMENT, f"{why}. {remedy}")
