"""Inspects the wrappers of a Gymnasium environment, for its time limit and for those that operators cannot run."""

from collections.abc import Collection
from typing import Any

from zarathustra.converters.modules.vec_envs import USE_VEC_NORMALIZE
from zarathustra.core.findings import Finding, Refusal, Rule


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


def explain_statistics(env: Any) -> Finding | None:
    """Name a wrapper that learns statistics, as the cause of a difference between a used and a new environment."""
    for wrapper in list_wrappers(env):
        has_statistics = any("RunningMean" in type(value).__name__ for value in vars(wrapper).values())
        if has_statistics and getattr(wrapper, "update_running_mean", True):
            name = type(wrapper).__name__
            remedy = f"{USE_VEC_NORMALIZE}. In your own module, keep the mean and the variance in buffers."
            if "Reward" in name:
                remedy = "Use it only for training, and leave it out of `env`."
            why = f"The wrapper {name} learns statistics, which would start from nothing in every round."
            return Finding(Rule.DEPENDENT_EPISODES, why, remedy)
    return None


def require_no_library_wrapper(env: Any, stand_ins: Collection[str]) -> None:
    """Raise Invalid for a wrapper of Stable-Baselines3, which imports torch, unless the evaluator has a stand-in.

    An inner Monitor is never left out: `evaluate_policy` reports its rewards, which outer wrappers may change. An
    ActionMasker changes none.
    """
    wrappers = [type(wrapper) for wrapper in list_wrappers(env)]
    if "ActionMasker" in stand_ins:
        wrappers = [kind for kind in wrappers if kind.__name__ != "ActionMasker"]
    if "Monitor" in stand_ins and wrappers and wrappers[0].__name__ == "Monitor":
        wrappers = wrappers[1:]
    for kind in wrappers:
        if kind.__module__.startswith(("stable_baselines3.", "sb3_contrib.")):
            why = f"`env` has the wrapper {kind.__name__} of Stable-Baselines3, which operators cannot import"
            raise Refusal.of(Rule.UNSUPPORTED_WRAPPER, f"{why}. Leave it out, or use one of gymnasium.wrappers")
