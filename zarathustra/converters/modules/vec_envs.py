"""Checks the vectorized environment of a Stable-Baselines3 model for state that its weights depend on.

`model.save` does not store the statistics of VecNormalize. Without them, a policy runs badly, but raises no error.
"""

from collections.abc import Iterator
from contextlib import suppress
from importlib import import_module
from typing import Any, Final

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

# These either leave observations and actions as they are, or `Policy` repeats what they do.
KNOWN_WRAPPERS: Final = ("VecNormalize", "VecTransposeImage", "VecMonitor", "VecCheckNan", "VecVideoRecorder")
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


def check_wrappers(model: Any) -> list[str]:
    """Warn of the wrappers that operators do not run. Raises Invalid for one that certainly changes observations."""
    if _has_gymnasium_statistics(model):
        why = "the model's environment has a NormalizeObservation wrapper, whose statistics would be lost"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}. {USE_VEC_NORMALIZE}")
    warnings = []
    for wrapper in _iter_wrappers(model):
        name = type(wrapper).__name__
        if name in KNOWN_WRAPPERS:
            continue
        if wrapper.observation_space != wrapper.venv.observation_space:
            raise Invalid(
                Reason.BAD_ARGUMENT,
                f"the model sees its environment through {name}, which operators do not run. Use a Gymnasium wrapper, "
                "such as FrameStackObservation, in the project's own environment, and train the model on that",
            )
        warnings.append(f"Operators do not run {name}. If it changes observations or actions, they get another score.")
    return warnings


def check_statistics(model: Any) -> list[str]:
    """Raise Invalid if a trained model has lost the statistics of its VecNormalize, and warn if it may have."""
    # `learn` sets this if it has a VecNormalize, and always in an off-policy algorithm. It survives `save` and `load`.
    if model._last_original_obs is None:
        return []
    is_reloaded = model.get_env() is None or model._last_obs is None
    if vec_normalize := find_vec_normalize(model):
        seen = min(running.count for running in list_statistics(vec_normalize).values())
        if seen < 1:
            why = "the model is trained, but its VecNormalize is new, and has no statistics"
            raise Invalid(Reason.BAD_ARGUMENT, f"{why}. {RESTORE}")
        if is_reloaded and seen < model.num_timesteps / 2:
            counts = f"{model.num_timesteps:,} steps, but its VecNormalize has seen only {seen:,.0f} observations"
            return [f"The model was trained for {counts}. {RESTORE}."]
        return []
    if model.get_vec_normalize_env() is not None or not _has_real_observations(model):
        return []
    if not hasattr(model, "replay_buffer"):
        raise Invalid(
            Reason.BAD_ARGUMENT,
            f"the model was trained with VecNormalize, but now has none. {RESTORE}. If it normalized only rewards, "
            "wrap the environment in `VecNormalize(venv, norm_obs=False)`",
        )
    if is_reloaded:
        return [f"If this saved model was trained with VecNormalize, its statistics are now missing. {RESTORE}."]
    return []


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


def _has_gymnasium_statistics(model: Any) -> bool:
    # The model may have no environment, or one whose worker processes have ended.
    with suppress(AttributeError, OSError, EOFError):
        return any(model.get_env().env_is_wrapped(import_module("gymnasium.wrappers").NormalizeObservation))
    return False


def _has_real_observations(model: Any) -> bool:
    """Return whether the policy may have seen normalized observations. Pixels and discrete states were not."""
    is_image = import_module("stable_baselines3.common.preprocessing").is_image_space
    space = model.observation_space
    parts = space.spaces.values() if hasattr(space, "keys") else [space]
    return any(hasattr(part, "low") and not is_image(part) for part in parts)
