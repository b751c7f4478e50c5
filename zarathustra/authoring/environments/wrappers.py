"""Inspects the wrappers of a Gymnasium environment, for its time limit and for those that operators cannot run."""

from typing import Any

from zarathustra.converters.modules.vec_envs import USE_VEC_NORMALIZE
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason


def list_wrappers(env: Any) -> list[Any]:
    """Return an environment's wrappers, the outermost first."""
    import gymnasium

    return [env, *list_wrappers(env.env)] if isinstance(env, gymnasium.Wrapper) else []


def find_time_limit(env: Any) -> int | None:
    """Return the step at which an environment truncates an episode, if it declares one."""
    import gymnasium

    wrappers = [wrapper for wrapper in list_wrappers(env) if isinstance(wrapper, gymnasium.wrappers.TimeLimit)]
    limits = [wrapper._max_episode_steps for wrapper in wrappers]
    if any(kind.__name__ == "MiniGridEnv" for kind in type(env.unwrapped).__mro__):  # it counts its steps itself
        limits.append(env.unwrapped.max_steps)
    return min(map(int, limits), default=None)


def require_no_statistics(env: Any) -> None:
    """Raise Invalid for a wrapper that learns statistics, because every episode of a test has a new environment."""
    for wrapper in list_wrappers(env):
        if not any("RunningMean" in type(value).__name__ for value in vars(wrapper).values()):
            continue
        remedy = f"{USE_VEC_NORMALIZE}. In your own module, keep the mean and the variance in buffers"
        if "Reward" in type(wrapper).__name__:
            remedy = "Use it only for training, and leave it out of `env`"
        why = f"the wrapper {type(wrapper).__name__} learns statistics, which would start from nothing in every episode"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}. {remedy}")


def require_no_library_wrapper(env: Any, *, ignores_monitor: bool) -> None:
    """Raise Invalid for a wrapper of Stable-Baselines3, which imports torch, unless it is a Monitor that is left out.

    An inner Monitor is never left out: `evaluate_policy` reports its rewards, which outer wrappers may change.
    """
    for wrapper in list_wrappers(env):
        kind = type(wrapper)
        is_left_out = ignores_monitor and wrapper is env and kind.__name__ == "Monitor"
        if kind.__module__.startswith("stable_baselines3.") and not is_left_out:
            why = f"`env` has the wrapper {kind.__name__} of Stable-Baselines3, which operators cannot import"
            raise Invalid(Reason.BAD_ARGUMENT, f"{why}. Leave it out, or use one of gymnasium.wrappers")
