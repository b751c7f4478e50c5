"""The settings of a test in an environment. Importing them needs neither torch nor Gymnasium."""

from dataclasses import dataclass
from numbers import Integral

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason


@dataclass(frozen=True, kw_only=True)
class Episodes:
    """How `create_continuous` plays the episodes of its `env`.

    Attributes:
        count: The episodes in one round. By default up to 128, fewer in a slow environment.
        max_steps: The step at which an episode is truncated. By default the environment's own limit. Without one,
            creation plays some episodes, and chooses a limit if all of them end.
        sample: Whether actions are sampled, with the round's generator. By default, the policy takes its best action.
        differs_from_training: Whether `env` is meant to differ from the environment in which a Stable-Baselines3 model
            was trained, as after reward shaping. By default, a difference is refused.

    Example:
        episodes = zarathustra.Episodes(max_steps=200)
        zarathustra.create_continuous("maze", model, env=make_maze, episodes=episodes, goal=0.9)
    """

    count: int | None = None
    max_steps: int | None = None
    sample: bool = False
    differs_from_training: bool = False

    def __post_init__(self) -> None:
        for name, value in (("count", self.count), ("max_steps", self.max_steps)):
            if value is not None and (isinstance(value, bool) or not isinstance(value, Integral) or value < 1):
                raise Invalid(Reason.BAD_ARGUMENT, f"the episodes' `{name}` must be a positive integer, not {value!r}")
