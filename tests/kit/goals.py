"""An evaluator with a goal, and its scores, computed without the product's conversions."""

import json
from dataclasses import replace
from math import asinh

from zarathustra.core.outcomes import Code
from zarathustra.core.project import RewardRule
from zarathustra.core.promotion import Gain
from zarathustra.formats.report import conclude, unavailable_result

ETH = 10**18
GOAL = 0.001
# One ETH for the way from a loss of 1 to the goal.
REWARDS = {"reward_rule": RewardRule.LINEAR, "max_reward": ETH, "reward_rate": 148_820_000_000, "min_gain": 14_000}


def write_evaluator(name: str = "loss", best: float = 0.0, goal: float = GOAL, scale: float = 1 / GOAL) -> bytes:
    line = json.dumps({"name": name, "best": best, "scale": scale, "goal": goal})
    declaration = "from zarathustra.formats.versions import EVALUATOR_7"
    return f"{declaration}\nZARATHUSTRA_SCORE = {line}\ndef evaluate(model, rng): ...\n".encode()


def write_report(rounds) -> bytes:
    """Return the report of a model against itself."""
    gain = Gain(0, 0, is_approximate=False, is_worst_half=True)
    scores = {"champion_rounds": tuple(rounds), "challenger_rounds": tuple(rounds)}
    result = replace(unavailable_result(), code=Code.VALID, reason=None, gain=gain, **scores)
    return conclude(result, task_id=bytes(32), input_hash=bytes(32)).report


def score(loss: float) -> int:
    return round(-1e6 * asinh(loss / GOAL))
