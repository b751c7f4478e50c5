"""Checks the vectorized environment of a Stable-Baselines3 model for state that its weights depend on.

`model.save` does not store the statistics of VecNormalize. Without them, a policy runs badly, but raises no error.
"""

from collections.abc import Iterator
from contextlib import suppress
from copy import copy, deepcopy
from importlib import import_module
from typing import Any, Final

import numpy as np

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Refusal, Rule
from zarathustra.core.reasons import Reason

# Like VecNormalize, these either leave observations and actions as they are, or `Policy` repeats what they do.
KNOWN_WRAPPERS: Final = ("VecTransposeImage", "VecMonitor", "VecCheckNan", "VecVideoRecorder")
TRIAL_STEPS: Final = 8
FEW_OBSERVATIONS: Final = 100  # too few for a mean and a variance
RESTORE: Final = (
    "Load the model with its statistics, as in `PPO.load(path, VecNormalize.load(statistics_path, venv))`, or give "
    "`project init` the option --vec-normalize"
)
USE_VEC_NORMALIZE: Final = "With Stable-Baselines3, use VecNormalize instead, whose statistics travel with the weights"


def find_vec_normalize(model: Any) -> Any:
    """Return the model's VecNormalize if it normalizes observations, or else None. Raises Invalid if it has two."""
    found = [wrapper for wrapper in _iter_wrappers(model) if _is_a(wrapper, "VecNormalize") and wrapper.norm_obs]
    if len(found) > 1:
        raise Invalid(Reason.BAD_ARGUMENT, "the model's environment is wrapped in VecNormalize twice: remove one")
    return found[0] if found else None


def validate_wrappers(model: Any) -> None:
    """Raise Invalid for a wrapper without which the model's weights cannot be used."""
    if is_wrapped_in(model, "NormalizeObservation"):
        why = "the model's environment has a NormalizeObservation wrapper, whose statistics would be lost"
        raise Refusal.of(Rule.UNSUPPORTED_WRAPPER, f"{why}. {USE_VEC_NORMALIZE}")
    for wrapper in list_unknown_wrappers(model):
        if wrapper.observation_space != wrapper.venv.observation_space:
            raise Refusal.of(
                Rule.UNSUPPORTED_WRAPPER,
                f"the model sees its environment through {type(wrapper).__name__}, which operators do not run. Use a "
                "Gymnasium wrapper, such as FrameStackObservation, in the project's own environment, and train the "
                "model on that",
            )


def check_wrappers(model: Any) -> list[Finding]:
    """Validate the wrappers, and warn of one that changes observations or actions, as an augmentation may."""
    validate_wrappers(model)
    messages = [
        f"{name} changes the model's {subject}, and operators do not run it, so they get another score."
        for name, subject in find_changes(model)
        if subject != "rewards"  # a contributor may shape them
    ]
    return Finding.each(Rule.IGNORED_WRAPPER, messages)


def find_changes(model: Any) -> Iterator[tuple[str, str]]:
    """Yield the name of each VecEnv wrapper that operators lack, with what it changes when a copy of it is tried."""
    for wrapper in list_unknown_wrappers(model):
        with suppress(Exception):  # the owner's wrapper may hold an open file, or need its own environment
            yield from ((type(wrapper).__name__, subject) for subject in _try_wrapper(wrapper))


def _try_wrapper(wrapper: Any) -> list[str]:
    """Put a copy of a wrapper around a stand-in that returns random data, and return what does not pass unchanged."""
    is_same = import_module("gymnasium.utils.env_checker").data_equivalence
    batch_space = import_module("gymnasium.vector.utils").batch_space
    inner, count = copy(wrapper.venv.unwrapped), wrapper.num_envs
    seen, chosen = (batch_space(space, count) for space in (wrapper.observation_space, wrapper.action_space))
    seen.seed(0)
    chosen.seed(0)
    received: list[Any] = []
    observations, rewards = seen.sample(), np.zeros(count, np.float32)
    inner.reset = lambda: deepcopy(observations)
    inner.step_async = received.append
    inner.step_wait = lambda: (deepcopy(observations), rewards.copy(), np.zeros(count, bool), [{} for _ in rewards])
    trial = object.__new__(type(wrapper))
    replacements = {id(wrapper): trial, id(wrapper.venv): inner, id(wrapper.class_attributes): wrapper.class_attributes}
    vars(trial).update(deepcopy(vars(wrapper), replacements))

    trial.reset()
    changes = set()
    for step in range(TRIAL_STEPS):
        observations, actions = seen.sample(), chosen.sample()
        rewards[:] = (-2.0) ** step
        found_observations, found_rewards, _, _ = trial.step(deepcopy(actions))
        if not is_same(found_observations, observations):
            changes.add("observations")
        if not np.array_equal(received[-1], actions):
            changes.add("actions")
        if not np.array_equal(found_rewards, rewards):
            changes.add("rewards")
    return sorted(changes)


def is_reloaded(model: Any) -> bool:
    """Return whether a model has not been trained in the environment that it has now."""
    return model.get_env() is None or model._last_obs is None


def check_statistics(model: Any) -> list[Finding]:
    """Return a finding if a trained model shows that it has lost the statistics of its VecNormalize.

    A saved off-policy model does not show whether it had any. Only its return can tell.
    """
    # `learn` sets this if it has a VecNormalize, and always in an off-policy algorithm. It survives `save` and `load`.
    if model._last_original_obs is None:
        return []
    if vec_normalize := find_vec_normalize(model):
        seen = _count_observations(vec_normalize)
        if seen < 1 or (is_reloaded(model) and seen < min(FEW_OBSERVATIONS, model.num_timesteps / 2)):
            why = f"The model is trained, but its VecNormalize is new, and has seen {seen:,.0f} observations"
            return [Finding(Rule.NEW_STATISTICS, f"{why}.", f"{RESTORE}.")]
        return []
    is_on_policy = not hasattr(model, "replay_buffer")
    if is_on_policy and may_lack_statistics(model):
        remedy = (
            f"{RESTORE}. If it normalized only rewards, wrap the environment in `VecNormalize(venv, norm_obs=False)`."
        )
        return [Finding(Rule.LOST_STATISTICS, "The model was trained with VecNormalize, but now has none.", remedy)]
    return []


def may_lack_statistics(model: Any) -> bool:
    """Return whether a model may have been trained with statistics that it no longer has."""
    if model._last_original_obs is None:
        return False
    if vec_normalize := find_vec_normalize(model):
        return bool(_count_observations(vec_normalize) < model.num_timesteps / 2)
    return model.get_vec_normalize_env() is None and _has_real_observations(model)


def _count_observations(vec_normalize: Any) -> float:
    return min(float(running.count) for running in list_statistics(vec_normalize).values())


def list_statistics(vec_normalize: Any) -> dict[str, Any]:
    """Return the running statistics by the key of a dictionary observation, or else under ""."""
    statistics = vec_normalize.obs_rms
    return dict(statistics) if isinstance(statistics, dict) else {"": statistics}


def _iter_wrappers(model: Any) -> Iterator[Any]:
    env = model.get_env()
    while _is_a(env, "VecEnvWrapper"):
        yield env
        env = env.venv


def _is_a(value: object, class_name: str) -> bool:
    return isinstance(value, getattr(import_module("stable_baselines3.common.vec_env"), class_name))


def list_unknown_wrappers(model: Any) -> list[Any]:
    """Return the VecEnv wrappers that may do something that operators do not."""
    wrappers = [wrapper for wrapper in _iter_wrappers(model) if not _is_a(wrapper, "VecNormalize")]
    return [wrapper for wrapper in wrappers if type(wrapper).__name__ not in KNOWN_WRAPPERS]


def is_wrapped_in(model: Any, wrapper_name: str) -> bool:
    """Return whether the model's environment has this one of Gymnasium's wrappers."""
    # The model may have no environment, or one whose worker processes have ended.
    with suppress(AttributeError, OSError, EOFError):
        return any(model.get_env().env_is_wrapped(getattr(import_module("gymnasium.wrappers"), wrapper_name)))
    return False


def _has_real_observations(model: Any) -> bool:
    """Return whether the policy may have seen normalized observations. Pixels and discrete states were not."""
    is_image = import_module("stable_baselines3.common.preprocessing").is_image_space
    space = model.observation_space
    parts = space.spaces.values() if hasattr(space, "keys") else [space]
    return any(hasattr(part, "low") and not is_image(part) for part in parts)
